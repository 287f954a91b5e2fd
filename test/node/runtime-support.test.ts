/**
 * The credentials that are refused on other runtimes. These tests only change `process.versions`. The steps
 * `bun` and `deno` of `npm run check:package` use the real runtimes.
 */

import { readdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { connect } from 'quorate-raft/client'
import { map } from 'quorate-raft/machines'
import { openNode, OptionsError, type TlsFiles } from 'quorate-raft/node'
import { TcpTransport } from 'quorate-raft/tcp'
import { describe, expect, onTestFinished, test } from 'vitest'
import { TestCa } from '../../tools/support/certificates.ts'
import { freePorts } from '../../tools/support/ports.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { quorate, runCommand } from '../support/command.ts'
import { Member, secret } from './nodes.ts'

type Runtime = 'Bun' | 'Deno'

const texts = (await (await TestCa.create()).issue('URI:quorate://quorate/*')) as TlsFiles
const machines = { flags: map() }

function simulate(runtime: Runtime, version: string): void {
  const key = runtime.toLowerCase()
  Object.defineProperty(process.versions, key, { value: version, configurable: true })
  onTestFinished(() => void Reflect.deleteProperty(process.versions, key))
}

function writeFiles(): TlsFiles {
  const directory = temporaryDirectory()
  for (const name of ['ca', 'cert', 'key'] as const) writeFileSync(join(directory, name), texts[name])
  return { ca: `${directory}/ca`, cert: `${directory}/cert`, key: `${directory}/key` }
}

function createTransport(credentials: { tls: TlsFiles } | { secret: string }): TcpTransport {
  return new TcpTransport({ cluster: 'quorate', listen: { port: 0 }, ...credentials })
}

/** Starts a listener that counts its connections. */
async function listen(): Promise<{ address: string; connections: number }> {
  const [port] = await freePorts(1)
  const peer = { address: `127.0.0.1:${port}`, connections: 0 }
  const server = createServer((socket) => {
    peer.connections++
    socket.destroy()
  })
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  return peer
}

describe('on Deno', () => {
  const [runtime, version] = ['Deno', '2.9.6'] as const
  const summary = `used on Node.js, or on Bun 1.5 or later, because ${runtime} ${version} does not verify`

  test.for(['texts', 'files'])(
    '`tls` with %s is refused before anything is stored or dialed',
    async (form) => {
      const [peer, directory] = [await listen(), temporaryDirectory()]
      const shared = { tls: form === 'files' ? writeFiles() : texts, machines, timeoutMs: 1000 }
      simulate(runtime, version)

      const attempts = [
        () => connect({ ...shared, endpoints: [peer.address] }),
        () => openNode({ ...shared, name: 'a', directory, listen: '127.0.0.1:0', join: [peer.address] }),
        () => Promise.resolve().then(() => createTransport({ tls: texts })),
      ]
      for (const attempt of attempts) {
        const error: unknown = await attempt().catch((thrown: unknown) => thrown)
        expect(error).toBeInstanceOf(OptionsError)
        expect(error).toMatchObject({ option: 'tls', fix: 'Run this program on Node.js' })
        expect(String(error)).toContain(summary)
      }
      expect([peer.connections, readdirSync(directory)]).toEqual([0, []])
    },
  )

  test('the command refuses certificates and a secret, and names the runtimes that work', async () => {
    const [peer, { ca, cert, key }] = [await listen(), writeFiles()]
    const args = ['status', '--endpoints', peer.address]
    simulate(runtime, version)

    const withTls = await quorate(...args, '--ca', ca, '--cert', cert, '--key', key)
    const withSecret = await runCommand(args, { env: { QUORATE_SECRET: secret } })
    expect(withTls.error).toContain(summary)
    expect(withSecret.error).toContain(`used on Node.js, because ${runtime} ${version} lacks`)
    expect([withTls.code, withSecret.code, peer.connections]).toEqual([2, 2, 0])
  })

  test('the refusal of `secret` advises neither `tls` nor `insecure`', () => {
    simulate(runtime, version)
    expect(() => createTransport({ secret })).toThrow('Run this program on Node.js')
    expect(() => createTransport({ secret })).not.toThrow(/`tls`|insecure/)
  })

  test('plaintext works on loopback, and elsewhere with `insecure`', async () => {
    const member = await Member.create('a')
    simulate(runtime, version)

    await (await member.open()).propose(1)
    expect((await quorate('member', 'list', '--endpoints', member.address, '--timeout', '30')).code).toBe(0)
    const wildcard = { host: '0.0.0.0', port: 0 }
    expect(() => new TcpTransport({ cluster: 'quorate', listen: wildcard, insecure: true })).not.toThrow()
  })
})

test.for(['1.4.0', '1.5.0', '1.10.0', '2.0.0'])(
  'Bun %s accepts `tls`, and advises it for `secret`',
  (version) => {
    simulate('Bun', version)
    expect(() => createTransport({ tls: texts })).not.toThrow()
    expect(() => createTransport({ secret })).toThrow('Use `tls` instead')
  },
)
