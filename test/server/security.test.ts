/** Secrets, certificates and their reloading through `openNode`. */

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { inspect } from 'node:util'
import type { TlsFiles } from 'quorate/node'
import type { TcpTlsOptions } from 'quorate/tcp'
import { afterAll, describe, expect, test } from 'vitest'
import { TestCa } from '../support/certificates.ts'
import { until } from '../support/recorder.ts'
import { temporaryDirectory } from '../support/temporary.ts'
import { Member, secret, untilMembers } from './nodes.ts'

const authority = new TestCa()
const foreignCa = new TestCa('foreign CA')
afterAll(() => {
  authority.remove()
  foreignCa.remove()
})

const issue = (name: string): TcpTlsOptions => authority.issue(`URI:quorate://quorate/${name}`)
const [forA, renewed, forB] = [issue('a'), issue('a'), issue('b')]

function pathsIn(directory: string): TlsFiles {
  const [ca, cert, key] = [join(directory, 'ca'), join(directory, 'cert'), join(directory, 'key')]
  return { ca, cert, key, reloadIntervalMs: 10 }
}

function writeFiles(tls: TcpTlsOptions, directory = temporaryDirectory()): TlsFiles {
  const paths = pathsIn(directory)
  mkdirSync(directory, { recursive: true })
  for (const name of ['ca', 'cert', 'key'] as const) writeFileSync(paths[name], String(tls[name]))
  return paths
}

describe('a secret', () => {
  test('admits a node that has it, and rejects others with an error on both sides', async () => {
    const a = await Member.create('a', { secret })
    const node = await a.open()
    const b = await Member.create('b', { join: [a.address] })
    const errors: unknown[] = []
    for (const [wrong, reason] of [
      [`${secret}!`, 'has a different `secret`'],
      [undefined, 'requires a `secret`'],
    ] as const) {
      const error: unknown = await b.open({ secret: wrong }).catch((caught: unknown) => caught)
      expect(error).toMatchObject({ code: 'ERR_JOIN', reason: 'rejected' })
      expect(String(error)).toContain(reason)
      await until(() => a.logs.warn.some((message) => message.includes(reason)), 'a warning')
      errors.push(error)
    }
    expect(inspect([errors, a.logs, b.logs], { depth: 9 })).not.toContain('horse')
    await b.open({ secret })
    await untilMembers(node, 'a:voter b:voter')
  })
})

describe('certificates', () => {
  test('admit a node with its own or a shared certificate, but not one from another CA', async () => {
    const a = await Member.create('a', { tls: writeFiles(forA) })
    const node = await a.open()
    await (await Member.create('b', { join: [a.address], tls: writeFiles(forB) })).open()
    const c = await Member.create('c', { join: [a.address] })
    const foreign = { ...foreignCa.issue('URI:quorate://quorate/c'), ca: forA.ca }
    await expect(c.open({ tls: writeFiles(foreign) })).rejects.toThrow(/presented an untrusted certificate/)
    await c.open({ tls: writeFiles(issue('*')) })
    await untilMembers(node, 'a:voter b:voter c:voter')
  })

  test.each([
    ['for another member', () => writeFiles(forB), /got one for quorate:\/\/quorate\/b/],
    ['that are missing', () => pathsIn(temporaryDirectory()), /`tls.ca` to be a readable file.*ENOENT/],
    ['given as PEM instead of paths', () => forA as TlsFiles, /`tls.ca` to be the path of a PEM file/],
  ])('are rejected at startup: %s', async (_, tls, reason) => {
    await expect((await Member.create('a', { tls: tls() })).open()).rejects.toThrow(reason)
  })
})

describe('reloading', () => {
  async function expectServed({ address }: Member, { cert }: TcpTlsOptions): Promise<void> {
    const socket = connect({
      host: '127.0.0.1',
      port: Number(address.split(':')[1]),
      rejectUnauthorized: false,
    })
    await once(socket, 'secureConnect')
    const { fingerprint256 } = socket.getPeerCertificate()
    socket.destroy()
    expect(fingerprint256).toBe(new X509Certificate(cert).fingerprint256)
  }

  function untilLogged(messages: readonly string[], pattern: RegExp): Promise<void> {
    return until(() => messages.some((message) => pattern.test(message)), String(pattern))
  }

  test('follows a swapped symbolic link, and then dials with the new certificate', async () => {
    const mount = temporaryDirectory()
    const untrusted = { ...foreignCa.issue('URI:quorate://quorate/a'), ca: forA.ca }
    writeFiles(untrusted, join(mount, 'old'))
    writeFiles(renewed, join(mount, 'new'))
    symlinkSync('old', join(mount, '..data'))
    for (const name of ['ca', 'cert', 'key']) symlinkSync(join('..data', name), join(mount, name))
    const a = await Member.create('a', { tls: pathsIn(mount) })
    const node = await a.open()
    await expectServed(a, untrusted)

    symlinkSync('new', join(mount, '..data_tmp'))
    renameSync(join(mount, '..data_tmp'), join(mount, '..data'))
    rmSync(join(mount, 'old'), { recursive: true })
    await untilLogged(a.logs.info, /reloaded the TLS files/)
    await expectServed(a, renewed)
    await (await Member.create('b', { join: [a.address], tls: writeFiles(forB) })).open()
    await untilMembers(node, 'a:voter b:voter')
  })

  test('keeps the old credentials until the key and the certificate match again', async () => {
    const tls = writeFiles(forA)
    const a = await Member.create('a', { tls })
    await a.open()
    writeFileSync(tls.key, renewed.key)
    await untilLogged(a.logs.warn, /previous ones stay in use.*`key` matches `cert`/)
    await expectServed(a, forA)
    writeFileSync(tls.cert, renewed.cert)
    await untilLogged(a.logs.info, /reloaded the TLS files/)
    await expectServed(a, renewed)
  })

  test('warns about invalid files and keeps the old credentials', async () => {
    const directory = temporaryDirectory()
    const tls = writeFiles(forA, directory)
    const a = await Member.create('a', { tls })
    await a.open()
    rmSync(tls.cert)
    await untilLogged(a.logs.warn, /ENOENT/)
    writeFiles({ ...renewed, ca: 'garbage' }, directory)
    await untilLogged(a.logs.warn, /valid PEM credentials/)
    writeFiles(forB, directory)
    await untilLogged(a.logs.warn, /got one for quorate:\/\/quorate\/b/)
    await expectServed(a, forA)
    expect(a.logs.warn.join()).not.toContain('PRIVATE KEY')
  })
})
