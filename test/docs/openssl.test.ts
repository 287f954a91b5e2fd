/** Runs the documented commands with the `openssl` on the PATH. */

import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeId } from 'quorate-raft'
import { connect } from 'quorate-raft/client'
import { map } from 'quorate-raft/machines'
import type { TcpOptions } from 'quorate-raft/tcp'
import { expect, test } from 'vitest'
import { TestCa } from '../../tools/support/certificates.ts'
import { readSource } from '../../tools/support/repository.ts'
import { execFileSync } from '../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { Member } from '../node/nodes.ts'
import { heartbeat, until } from '../support/recorder.ts'
import { startNode, startPair } from '../transport/tcp/nodes.ts'

test('the openssl commands in docs/reference/formats.md produce working certificates', async () => {
  const [, commands = ''] = /^```sh\n(.*?)^```$/ms.exec(readSource('docs/reference/formats.md')) ?? []
  expect(commands).toContain('subjectAltName=URI:quorate://orders/')
  const folder = temporaryDirectory()
  execFileSync('sh', ['-e'], { cwd: folder, input: commands, stdio: 'pipe' })
  const file = (name: string): Buffer => readFileSync(join(folder, name))
  const optionsOf = (id: NodeId): Partial<TcpOptions> => ({
    cluster: 'orders',
    name: `orders-${id}`,
    tls: { ca: file('ca.crt'), cert: file(`orders-${id}.crt`), key: file(`orders-${id}.key`) },
  })
  const mixed = {
    ...optionsOf(1),
    tls: { ca: file('ca.crt'), cert: file('orders-1.crt'), key: file('orders-2.key') },
  }
  await expect(startNode(1, mixed)).rejects.toThrow(/`key` matches the first certificate/)
  const [node1, node2] = await startPair(optionsOf)
  node1.transport.send([heartbeat(1, 2, 4)])
  await until(() => node2.recorder.heartbeatTerms.includes(4), 'a message')
  expect([...node1.errors, ...node2.errors]).toEqual([])
})

test('the openssl commands in docs/guide/client.md produce a working certificate', async () => {
  const folder = temporaryDirectory()
  for (const page of ['docs/reference/formats.md', 'docs/guide/client.md']) {
    const [, commands = ''] = /^```sh\n(.*?)^```$/ms.exec(readSource(page)) ?? []
    execFileSync('sh', ['-e'], { cwd: folder, input: commands, stdio: 'pipe' })
  }
  const optionsOf = (name: string) => ({
    cluster: 'orders',
    machines: { flags: map<boolean>() },
    tls: { ca: join(folder, 'ca.crt'), cert: join(folder, `${name}.crt`), key: join(folder, `${name}.key`) },
  })
  const member = await Member.create('orders-0', optionsOf('orders-0'))
  await member.open({ stateMachine: undefined as never })
  const client = await connect({ endpoints: [member.address], ...optionsOf('reports') })
  expect(await client.machines.flags.delete('a')).toBe(false)
  await client.close()
})

// OpenSSL 1.1.1 adds no key identifiers, so only the subject tells the CAs apart during a rotation.
test('each run of the commands in docs/reference/formats.md gives the CA another subject', () => {
  const [, commands = ''] = /^```sh\n(.*?)^```$/ms.exec(readSource('docs/reference/formats.md')) ?? []
  const [first, second] = [temporaryDirectory(), temporaryDirectory()].map((cwd) => {
    execFileSync('sh', ['-e'], { cwd, input: commands, stdio: 'pipe' })
    return new X509Certificate(readFileSync(join(cwd, 'ca.crt'))).subject
  })
  expect(first).not.toBe(second)
})

/**
 * Returns the extensions of a certificate, except the key identifiers, which only some OpenSSL versions add.
 */
function extensionsOf(pem: unknown): string[] {
  const text = execFileSync('openssl', ['x509', '-noout', '-text'], { input: String(pem), encoding: 'utf8' })
  const [, section = ''] = /X509v3 extensions:\n(.*?)\n +Signature Algorithm/s.exec(text) ?? []
  return section
    .split(/\n(?= {12}\S)/)
    .map((extension) => extension.replaceAll(/\s+/g, ' ').trim())
    .filter((extension) => !extension.includes('Key Identifier'))
    .sort()
}

// Otherwise the other tests could pass on a runtime that refuses the certificates that users have.
test('the certificates of the tests have the extensions of those in docs/reference/formats.md', async () => {
  const [, commands = ''] = /^```sh\n(.*?)^```$/ms.exec(readSource('docs/reference/formats.md')) ?? []
  const folder = temporaryDirectory()
  execFileSync('sh', ['-e'], { cwd: folder, input: commands, stdio: 'pipe' })
  const documented = (name: string): string[] => extensionsOf(readFileSync(join(folder, name)))
  expect(documented('ca.crt')).toContain('X509v3 Basic Constraints: critical CA:TRUE')

  const { ca, cert } = await (await TestCa.create()).issue('URI:quorate://orders/orders-0')
  expect(extensionsOf(ca)).toEqual(documented('ca.crt'))
  expect(extensionsOf(cert)).toEqual(documented('orders-0.crt'))
})
