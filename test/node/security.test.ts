/** Secrets, certificates and their reloading through `openNode`. */

import { X509Certificate } from 'node:crypto'
import dns from 'node:dns'
import { once } from 'node:events'
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { inspect } from 'node:util'
import type { TlsFiles } from 'quorate-raft/node'
import { type TcpTlsOptions, TcpTransport } from 'quorate-raft/tcp'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { ExpiryMonitor } from '../../src/transport/tcp/certificate-expiry.ts'
import { TestCa } from '../../tools/support/certificates.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { Recorder, until } from '../support/recorder.ts'
import { generousTimeouts } from '../support/tcp-network.ts'
import { freeAddress, Member, secret, untilMembers } from './nodes.ts'

const authority = await TestCa.create()
const foreignCa = await TestCa.create('foreign CA')

const issue = (name: string): Promise<TcpTlsOptions> => authority.issue(`URI:quorate://quorate/${name}`)
const [forA, renewed, forB] = await Promise.all([issue('a'), issue('a'), issue('b')])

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
    const node = await a.found()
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
    await untilMembers(node, 'a:voter b:learner')
  })
})

describe('certificates', () => {
  test('admit a node with its own or a shared certificate, but not one from another CA', async () => {
    const a = await Member.create('a', { tls: writeFiles(forA) })
    const node = await a.found()
    await (await Member.create('b', { join: [a.address], tls: writeFiles(forB) })).open()
    const c = await Member.create('c', { join: [a.address] })
    const foreign = { ...(await foreignCa.issue('URI:quorate://quorate/c')), ca: forA.ca }
    await expect(c.open({ tls: writeFiles(foreign) })).rejects.toThrow(/presented an untrusted certificate/)
    await c.open({ tls: writeFiles(await issue('*')) })
    await untilMembers(node, 'a:voter b:voter c:voter')
  })

  test.each([
    ['for another member', () => writeFiles(forB), /got one for quorate:\/\/quorate\/b/],
    [
      'with an empty CA',
      () => writeFiles({ ...forA, ca: '' }),
      /`tls.ca` to be non-empty PEM.*, got "" \(string\)\./,
    ],
    ['that are missing', () => pathsIn(temporaryDirectory()), /`tls.ca` to be a readable file.*ENOENT/],
    [
      'given as Base64',
      () => ({ ...forA, key: btoa(String(forA.key)) }) as TlsFiles,
      /`tls.key` to be a readable file or PEM text(?!.*LS0t)/,
    ],
  ])('are rejected at startup: %s', async (_, tls, reason) => {
    await expect((await Member.create('a', { tls: tls() })).open()).rejects.toThrow(reason)
  })
})

describe('revocation', () => {
  test('closes the open connections of a certificate, and refuses it under any id', async () => {
    const a = await Member.create('a', { tls: writeFiles(forA) })
    let node = await a.found()
    const b = await Member.create('b', { join: [a.address], tls: writeFiles(forB), role: 'learner' })
    await b.open()
    const common = { cluster: 'quorate', listen: { port: 0 }, tls: forB, ...generousTimeouts }
    const [intruder, anonymous] = [new TcpTransport({ ...common, name: 'b' }), new TcpTransport(common)]
    onTestFinished(() => intruder.stop())
    await intruder.start(77, new Recorder())
    intruder.setPeer(node.id, a.address, 'a')
    await intruder.request(node.id, new Uint8Array())
    await anonymous.discover(a.address)

    await node.revoke('b')
    await untilMembers(node, 'a:voter')
    for (let start = 0; start < 2; start++) {
      await expect(intruder.request(node.id, new Uint8Array())).rejects.toThrow()
      for (const transport of [intruder, anonymous])
        await expect(transport.discover(a.address)).rejects.toThrow('The name b has been revoked')
      await node.stop()
      node = await a.open()
    }
    const again = await Member.create('b', { join: [a.address], tls: writeFiles(forB) })
    await expect(again.open()).rejects.toMatchObject({ code: 'ERR_JOIN', reason: 'rejected' })
  })
})

describe('expiry', () => {
  test('is reported at startup', async () => {
    const a = await Member.create('a', { tls: writeFiles(forA) })
    await a.open()
    expect(a.logs.warn).toEqual([
      expect.stringContaining("this node's TLS certificate expires on"),
      expect.stringContaining('the CA certificate CN=quorate test expires on'),
    ])
  })

  test.each([
    ['a certificate for a year', 365, false, 30 * 24, 35],
    ['a short-lived certificate that has been renewed', 1, true, 4, 4],
  ])('of %s is reported with increasing frequency', async (_, days, isRenewed, noticeHours, maxWarnings) => {
    const tls = await authority.issue('URI:quorate://quorate/a', days)
    const expiresAt = Date.parse(new X509Certificate(tls.cert).validTo)
    const logged: [level: string, hoursLeft: number][] = []
    let hoursLeft = 24 * days
    const monitor = new ExpiryMonitor((level) => logged.push([level, hoursLeft]) > 0)
    // This CA expires sooner, but has not issued the certificate.
    const { ca } = await foreignCa.issue('URI:quorate://quorate/a')
    for (let i = 0; i <= Number(isRenewed); i++) monitor.setCredentials({ ...tls, ca })
    for (; hoursLeft >= 0; hoursLeft--) monitor.check(expiresAt - hoursLeft * 3_600_000)
    expect([logged[0], ...logged.slice(-2)]).toEqual([
      ['warn', noticeHours],
      ['warn', 1],
      ['error', 0],
    ])
    expect(logged.length).toBeLessThanOrEqual(maxWarnings)
  })
})

test('nodes join through a DNS name that also lists themselves, over TLS', async ({ skip }) => {
  skip(process.platform === 'darwin', 'requires the loopback addresses 127.0.0.2 and 127.0.0.3')
  const port = (await freeAddress()).split(':')[1]
  const records = [1, 2, 3].map((last) => ({ address: `127.0.0.${last}`, family: 4 }))
  const real = dns.lookup as (...args: unknown[]) => void
  const lookup = (host: string, options: unknown, done: (error: null, found: unknown) => void) =>
    host === 'app.test' ? done(null, records) : real(host, options, done)
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(lookup as never)
  onTestFinished(() => spy.mockRestore())
  // Each poll makes a TLS handshake with every address, and all four nodes share this process.
  const timing = { electionTimeoutMs: 2000, heartbeatIntervalMs: 200, timeoutMs: 90_000 }
  const open = async (name: string, listen: string) => {
    const tls = writeFiles(await issue(name))
    return (await Member.create(name, { listen, tls, join: [`app.test:${port}`] })).open(timing)
  }
  const first = await Member.create('a', { listen: `127.0.0.1:${port}`, tls: writeFiles(await issue('a')) })
  await (await first.open()).stop()
  const node = await first.open({ ...timing, join: [`app.test:${port}`] })
  await open('b', `127.0.0.2:${port}`)
  await open('c', `127.0.0.3:${port}`)
  await node.propose(1)
  await untilMembers(node, 'a:voter b:voter c:voter')
  const late = await open('d', `0.0.0.0:${(await freeAddress()).split(':')[1]}`)
  expect(await late.read(null)).toBe(1)
  expect(late.members().find(({ name }) => name === 'd')?.address).toMatch(/^127\.0\.0\.1:/)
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

  test('follows a swapped symbolic link, and then dials with the new certificate', async ({ skip }) => {
    skip(process.platform === 'win32', 'requires a rename over a link to a directory')
    const mount = temporaryDirectory()
    const untrusted = { ...(await foreignCa.issue('URI:quorate://quorate/a')), ca: forA.ca }
    writeFiles(untrusted, join(mount, 'old'))
    writeFiles(renewed, join(mount, 'new'))
    symlinkSync('old', join(mount, '..data'))
    for (const name of ['ca', 'cert', 'key']) symlinkSync(join('..data', name), join(mount, name))
    const a = await Member.create('a', { tls: pathsIn(mount) })
    const node = await a.found()
    await expectServed(a, untrusted)

    symlinkSync('new', join(mount, '..data_tmp'))
    renameSync(join(mount, '..data_tmp'), join(mount, '..data'))
    rmSync(join(mount, 'old'), { recursive: true })
    await untilLogged(a.logs.info, /reloaded the TLS files/)
    await expectServed(a, renewed)
    await (await Member.create('b', { join: [a.address], tls: writeFiles(forB) })).open()
    await untilMembers(node, 'a:voter b:learner')
  })

  test('keeps the old credentials until the key and the certificate match again', async () => {
    const tls = writeFiles(forA)
    const a = await Member.create('a', { tls })
    await a.open()
    writeFileSync(tls.key, renewed.key)
    await untilLogged(
      a.logs.warn,
      /previous ones stay in use.*key values mismatch.*key.* matches the first certificate in/,
    )
    await expectServed(a, forA)
    writeFileSync(tls.cert, renewed.cert)
    await untilLogged(a.logs.info, /reloaded the TLS files/)
    await expectServed(a, renewed)
  })

  test('refuses a replaced certificate only once its CA is replaced too', async () => {
    const [directory, stolen] = [temporaryDirectory(), await issue('*')]
    const next = await foreignCa.issue('URI:quorate://quorate/*')
    const bothCas = `${String(stolen.ca)}\n${String(next.ca)}`
    const a = await Member.create('a', { tls: writeFiles(stolen, directory) })
    await a.open()
    const tls = { ...stolen, ca: bothCas }
    const intruder = new TcpTransport({ cluster: 'quorate', listen: { port: 0 }, tls, ...generousTimeouts })
    onTestFinished(() => intruder.stop())

    writeFiles({ ...next, ca: bothCas }, directory)
    await vi.waitFor(() => expectServed(a, next), 30_000)
    await intruder.discover(a.address)
    writeFiles(next, directory)
    await vi.waitFor(
      () => expect(intruder.discover(a.address)).rejects.toThrow('untrusted certificate'),
      30_000,
    )
  })

  const uri = 'URI:quorate://quorate/a'
  const untrusted = /is from a CA that is not in `ca`, or lacks an intermediate certificate/

  async function fromIntermediate(): Promise<TcpTlsOptions> {
    return (await authority.intermediate()).issue(uri)
  }

  /** Opens a member. `reload` replaces its files, and waits until the member has loaded them. */
  async function openReloadable() {
    const directory = temporaryDirectory()
    const a = await Member.create('a', { tls: writeFiles(forA, directory) })
    await a.open()
    const reload = async (tls: TcpTlsOptions): Promise<void> => {
      writeFiles(tls, directory)
      await vi.waitFor(() => expectServed(a, tls), 30_000)
    }
    return { a, reload }
  }

  test.each([
    [
      'is not valid yet',
      () => authority.issue(uri, 2, undefined, new Date(Date.now() + 7_200_000)),
      /is not valid before \d{4}-/,
    ],
    ['is from another CA', async () => ({ ...(await foreignCa.issue(uri)), ca: forA.ca }), untrusted],
    ['lacks its intermediate', async () => ({ ...(await fromIntermediate()), ca: forA.ca }), untrusted],
    [
      'has an intermediate that is not a CA',
      async () => {
        const tls = await (await authority.intermediate([{ name: 'basicConstraints', cA: false }])).issue(uri)
        return { ...tls, cert: `${String(tls.cert)}\n${String(tls.ca)}`, ca: forA.ca }
      },
      /without the basic constraint CA:TRUE/,
    ],
    ['leads to an intermediate in `ca`, but to no root', fromIntermediate, untrusted],
  ])('loads a certificate that %s, and logs an error', async (_, create, problem) => {
    const { a, reload } = await openReloadable()
    await reload(await create())
    await untilLogged(a.logs.error, problem)
  })

  test('logs no error for a complete chain, or during the rotation of a CA', async () => {
    const { a, reload } = await openReloadable()
    const [chained, next] = [await fromIntermediate(), await foreignCa.issue(uri)]
    const bothCas = `${String(forA.ca)}\n${String(next.ca)}`

    await reload({ ...chained, cert: `${String(chained.cert)}\n${String(chained.ca)}`, ca: forA.ca })
    await reload({ ...renewed, ca: bothCas })
    await reload({ ...next, ca: bothCas })
    await reload({ ...(await foreignCa.issue(uri)), ca: next.ca })
    expect(a.logs.error).toEqual([])
  })

  test('warns about invalid files and keeps the old credentials', async () => {
    const directory = temporaryDirectory()
    const tls = writeFiles(forA, directory)
    const a = await Member.create('a', { tls })
    await a.open()
    rmSync(tls.cert)
    await untilLogged(a.logs.warn, /ENOENT/)
    writeFiles({ ...renewed, ca: 'garbage' }, directory)
    await untilLogged(a.logs.warn, /valid PEM.* has no /)
    writeFiles(forB, directory)
    await untilLogged(a.logs.warn, /got one for quorate:\/\/quorate\/b/)
    await expectServed(a, forA)
    expect(a.logs.warn.join()).not.toContain('PRIVATE KEY')
  })
})

describe('the usages of a certificate', () => {
  const uri = 'URI:quorate://quorate/a'
  const serverOnly = { name: 'extKeyUsage', serverAuth: true } as const

  test.each([
    ['a certificate that allows clientAuth', () => authority.issue(uri, 2, [serverOnly])],
    [
      'a certificate that allows serverAuth',
      () => authority.issue(uri, 2, [{ name: 'extKeyUsage', clientAuth: true }]),
    ],
    [
      'a certificate that allows digitalSignature',
      () => authority.issue(uri, 2, [{ name: 'keyUsage', keyEncipherment: true, critical: true }]),
    ],
    ['a CA that allows clientAuth', async () => (await TestCa.create('servers', [serverOnly])).issue(uri)],
  ])('a start and a reload require %s', async (message, create) => {
    const tls = await create()
    const options = { cluster: 'quorate', listen: { port: 0 } }
    expect(() => new TcpTransport({ ...options, tls })).toThrow(message)
    expect(() => new TcpTransport({ ...options, tls: forA }).setTls(tls)).toThrow(message)

    const directory = temporaryDirectory()
    const a = await Member.create('a', { tls: writeFiles(tls, directory) })
    await expect(a.open()).rejects.toThrow(message)

    writeFiles(forA, directory)
    await a.found()
    writeFiles(tls, directory)
    await vi.waitFor(() => expect(a.logs.warn.join()).toContain(message), 30_000)
    const b = await Member.create('b', { tls: writeFiles(forB), join: [a.address] })
    expect(await (await b.open()).propose(1)).toMatchObject({ result: 1 })
  })

  test('a certificate without an extended key usage allows all', async () => {
    const tls = await authority.issue(uri, 2, [{ name: 'keyUsage', digitalSignature: true }])
    expect(() => new TcpTransport({ cluster: 'quorate', listen: { port: 0 }, tls })).not.toThrow()
  })
})
