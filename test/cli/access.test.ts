/** Who may use the `quorate-raft` command, and what a member does with hostile requests. */

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { MemNetwork, MemTransport } from 'quorate-raft'
import { map } from 'quorate-raft/machines'
import type { TlsFiles } from 'quorate-raft/node'
import { TcpTransport } from 'quorate-raft/tcp'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../src/cli/client.ts'
import { Terminal } from '../../src/cli/terminal.ts'
import { parseAddress } from '../../src/transport/tcp/address.ts'
import { maxAdminConnections } from '../../src/transport/tcp/admin-stream.ts'
import { encodeHeader, FrameType } from '../../src/transport/tcp/framing.ts'
import { encodeHello, versions } from '../../src/transport/tcp/handshake.ts'
import { TestCa } from '../../tools/support/certificates.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { Member, secret } from '../node/nodes.ts'
import { quorate, runCommand } from '../support/command.ts'
import { Recorder } from '../support/recorder.ts'
import { generousTimeouts } from '../support/tcp-network.ts'

/** The default timeout of a few seconds can expire on a busy machine. */
const at = ({ address }: Member): string[] => ['--endpoints', address, '--timeout', '30']

test('needs the secret and the name of the cluster', async () => {
  const member = await Member.create('a', { secret, cluster: 'orders' })
  await member.open()
  const file = join(temporaryDirectory(), 'secret')
  writeFileSync(file, `${secret}\n`)
  for (const [env, expected] of [
    [{}, 'requires a `secret`'],
    [{ QUORATE_SECRET: `${secret}!` }, 'a different `secret`'],
    [{ QUORATE_SECRET: secret }, 'process expects cluster "quorate", but node a is in "orders"'],
    [{ QUORATE_SECRET_FILE: file, QUORATE_CLUSTER: 'orders' }, null],
  ] as const) {
    const { code, error } = await runCommand(['member', 'list', ...at(member)], { env })
    expect([code, error]).toEqual(expected === null ? [0, ''] : [2, expect.stringContaining(expected)])
  }
})

async function issueFiles(authority: TestCa, uri: string): Promise<TlsFiles> {
  const [directory, pem] = [temporaryDirectory(), await authority.issue(`URI:${uri}`)]
  for (const name of ['ca', 'cert', 'key'] as const) writeFileSync(join(directory, name), String(pem[name]))
  return { ca: `${directory}/ca`, cert: `${directory}/cert`, key: `${directory}/key` }
}

test('a revocation ends the watch of an operator, who can then neither read nor change a map', async () => {
  const authority = await TestCa.create()
  const member = await Member.create('a', { tls: await issueFiles(authority, 'quorate://quorate/a') })
  const node = await member.open({ stateMachine: undefined, machines: { flags: map() } } as never)
  const { ca, cert, key } = await issueFiles(authority, 'quorate-admin://quorate/alice')
  const run = (line: string) =>
    quorate('map', ...line.split(' '), ...at(member), '--ca', ca, '--cert', cert, '--key', key)
  expect(await run('set flags key 1')).toMatchObject({ code: 0 })
  expect(member.logs.warn.join()).toContain('"key":"key"} from alice (127.0.0.1)')

  let hasBegun = false
  const args = ['map', 'watch', 'flags', ...at(member), '--ca', ca, '--cert', cert, '--key', key]
  const watching = runCommand(args, { onOutput: () => void (hasBegun = true) })
  await vi.waitFor(() => expect(hasBegun).toBe(true), 30_000)
  await node.revoke('alice')
  for (const result of [await watching, await run('export flags'), await run('set flags key 2')])
    expect(result).toMatchObject({ code: 2, error: expect.stringContaining('has been revoked') as string })
})

test("an operator's certificate administers until it is revoked, and never speaks Raft", async () => {
  const authority = await TestCa.create()
  const write = (uri: string): Promise<TlsFiles> => issueFiles(authority, uri)
  const [own, alice] = [await write('quorate://quorate/a'), await write('quorate-admin://quorate/alice')]
  const member = await Member.create('a', { tls: own })
  const node = await member.open()
  const run = ({ ca, cert, key }: TlsFiles, line: string) =>
    quorate(...line.split(' '), ...at(member), '--ca', ca, '--cert', cert, '--key', key)
  expect((await run(alice, 'member revoke bob')).error).toMatch(/named bob\. Check .* operator or a client/)
  expect(await run(alice, 'member revoke bob --yes')).toMatchObject({ code: 0 })
  expect(member.logs.warn.join()).toContain('revoke {"name":"bob"} from alice (127.0.0.1)')
  expect((await run(await write('quorate-admin://other/alice'), 'health')).error).toContain(
    'quorate-admin://quorate/<name>',
  )

  for (const name of ['alice', undefined]) {
    const tls = await authority.issue('URI:quorate-admin://quorate/alice')
    const transport = new TcpTransport({
      cluster: 'quorate',
      name,
      listen: { port: 0 },
      tls,
      ...generousTimeouts,
    })
    onTestFinished(() => transport.stop())
    await expect(transport.discover(member.address)).rejects.toThrow('Expected a certificate for quorate://')
    await transport.start(9, new Recorder())
    transport.setPeer(node.id, member.address)
    await expect(transport.request(node.id, Uint8Array.of(1))).rejects.toThrow(
      'Expected a certificate for quorate://',
    )
  }

  expect(await run(own, 'member revoke alice --yes')).toMatchObject({ code: 0 })
  expect(await run(alice, 'health')).toMatchObject({
    code: 2,
    error: expect.stringContaining('alice has been revoked') as string,
  })
})

test('names the files if --key does not belong to --cert', async () => {
  const authority = await TestCa.create()
  const { ca, cert } = await issueFiles(authority, 'quorate-admin://quorate/alice')
  const { key } = await issueFiles(authority, 'quorate-admin://quorate/bob')
  const member = await Member.create('a')
  const { code, error } = await quorate('status', ...at(member), '--ca', ca, '--cert', cert, '--key', key)
  expect([code, error]).toEqual([
    2,
    expect.stringContaining(`${key} matches the first certificate in ${cert}`),
  ])
  expect(error).not.toContain('PRIVATE KEY')
})

test('member revoke says whether `permissions` lists the name, and can revoke any name', async () => {
  const tls = await issueFiles(await TestCa.create(), 'quorate://quorate/a')
  const member = await Member.create('a', { tls })
  const options = { stateMachine: undefined, machines: { flags: map() }, permissions: { gateway: {} } }
  const node = await member.open(options as never)
  const revoke = (...args: string[]) =>
    quorate('member', 'revoke', ...args, ...at(member), '--ca', tls.ca, '--cert', tls.cert, '--key', tls.key)
  expect((await revoke('gateway')).error).toMatch(
    /`permissions` lists a client gateway\. .* operator and client/,
  )
  for (const name of ['Gateway', 'constructor'])
    expect((await revoke(name)).error).toContain(`does not list a client ${name}. Check`)
  expect(await revoke('alice', '--yes')).toMatchObject({ code: 0 })
  expect(node.clusterStatus().revoked).toEqual(['alice'])
})

test('beside another transport, the port serves no member', async () => {
  const member = await Member.create('a')
  await member.open({ transport: new MemTransport(new MemNetwork(), { address: 'a' }) })
  expect(await quorate('member', 'list', ...at(member))).toMatchObject({ code: 0 })
  const joiner = await Member.create('b', { join: [member.address] })
  await expect(joiner.open()).rejects.toThrow('serves only clients and the quorate-raft command')
})

test('a service can make the command read-only, or turn it off', async () => {
  const member = await Member.create('a')
  const run = (...args: string[]) => quorate(...args, ...at(member))
  const node = await member.open({ admin: 'read-only' })
  expect(await run('backup', join(temporaryDirectory(), 'backup'))).toMatchObject({ code: 0 })
  expect(await run('member', 'revoke', 'b', '--yes')).toMatchObject({
    code: 1,
    error: expect.stringContaining('"read-only"') as string,
  })
  const client = new Client({ timeout: '30' }, new Terminal(process, new AbortController().signal))
  for (const type of [
    'removeMember',
    'promote',
    'setVoterCount',
    'transferLeadership',
    'activateVersion',
  ] as const)
    await expect(client.call(member.address, { type })).rejects.toThrow('"read-only"')
  await node.stop()
  await member.open({ admin: false })
  expect(await run('status')).toMatchObject({
    code: 2,
    error: expect.stringContaining('does not accept admin') as string,
  })
})

test('malformed, oversized and excess requests leave the member unaffected', async () => {
  const member = await Member.create('a', { tcp: { connectTimeoutMs: 60_000 } })
  const node = await member.open()
  const open = async (): Promise<Socket> => {
    const socket = connect(parseAddress(member.address)).on('error', () => {})
    onTestFinished(() => void socket.destroy())
    const names = { cluster: 'quorate', host: '', name: '', toName: '' }
    socket.write(
      encodeHello({ ...versions, ...names, stream: 'admin', from: 0, to: 0, instanceId: 0, port: 0 }),
    )
    await once(socket, 'data')
    return socket
  }
  for (const [request, expected] of [
    ['{', 'no admin request of type undefined'],
    ['{"type":"constructor"}', 'no admin request of type'],
    ['{"type":"revoke","name":{}}', 'not a name'],
    ['{"type":"removeMember"}', 'a membership change'],
    ['{"type":"transferLeadership","timeoutMs":"x"}', 'timeoutMs'],
    [' '.repeat(2 ** 21), ''],
  ] as const) {
    const socket = await open()
    let response = ''
    socket.on('data', (chunk: Buffer) => (response += chunk.toString()))
    socket.write(
      Buffer.concat([encodeHeader(FrameType.request, [Buffer.from(request)]), Buffer.from(request)]),
    )
    await new Promise((resolve) => socket.once('close', resolve))
    expect(response).toContain(expected)
  }
  expect(member.logs.warn.join()).toContain(`the limit is ${2 ** 20 + 4096}`)

  const idle = await Promise.all(Array.from({ length: maxAdminConnections }, open))
  expect((await quorate('status', ...at(member))).error).toContain('16 admin connections')
  expect((await node.propose(1)).result).toBe(1)
  for (const socket of idle) socket.destroy()
  await vi.waitFor(
    async () => expect(await quorate('health', ...at(member))).toMatchObject({ code: 0 }),
    30_000,
  )
})
