/**
 * Records the fixtures of the current version. Run it once for each release that changes a format, and never modify the
 * fixtures of an earlier release:
 *
 *   npx tsx test/compatibility/record-main.ts [FOLDER]
 *
 * FOLDER is the version in package.json by default. Between releases, record `unreleased`.
 */

import { createWriteStream, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import { openNode } from 'quorate/node'
import { freePorts } from '../support/ports.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { commonOptions, type Connection, list, machines } from './application.ts'
import { sessionCommand } from '../node/sessions.ts'

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
const folder = fileURLToPath(new URL(`fixtures/${process.argv[2] ?? version}`, import.meta.url))
mkdirSync(folder)

const connections: { dialer: Buffer[]; listener: Buffer[] }[] = []

/** Opens a member behind a proxy that records its incoming connections. */
async function open(name: string, directory: string, seed?: string) {
  const [port = 0] = await freePorts(1)
  const proxy = await new TcpProxy(port).listen()
  proxy.onConnection = (dialer, listener) => {
    const recorded = { dialer: [] as Buffer[], listener: [] as Buffer[] }
    connections.push(recorded)
    dialer.on('data', (chunk: Buffer) => recorded.dialer.push(chunk))
    listener.on('data', (chunk: Buffer) => recorded.listener.push(chunk))
  }
  const advertise = `127.0.0.1:${proxy.port}`
  const node = await openNode({
    ...commonOptions,
    name,
    directory: join(folder, directory),
    listen: `127.0.0.1:${port}`,
    advertise,
    join: seed === undefined ? undefined : [seed],
    voterCount: 2,
    stateMachine: list(),
    snapshots: { trailingEntries: 0 },
  })
  return { node, advertise }
}

// The snapshot and the log after it each contain a session's command and an idempotency key.
const { node: a, advertise } = await open('a', 'node')
const session = await a.sessions.open()
await a.propose('in a session', sessionCommand(session))
await a.propose('with a key', { idempotencyKey: 'first' })
await a.snapshot()

// A second member receives the snapshot, forwards requests, leads for a term and is removed.
const { node: b } = await open('b', 'second-node', advertise)
while (b.members().filter(({ role }) => role === 'voter').length < 2) await b.barrier()
await b.propose({ forwarded: true }, { idempotencyKey: 'second' })
await b.transferLeadership('b')
await a.propose(new Map([['key', 1]]))
await b.transferLeadership('a')
await b.read()
await a.changeMembership({ remove: 'b' })
await b.stop()
await a.propose('rejected').catch(() => {})
await a.propose('last', sessionCommand(session, 2, 1))
await pipeline(a.backup(), createWriteStream(join(folder, 'node.backup')))
await a.stop()
rmSync(join(folder, 'second-node'), { recursive: true })

const encode = (chunks: Buffer[]): string => Buffer.concat(chunks).toString('base64')
// A connection that was opened while a node stopped has no handshake.
const wire = connections
  .filter(({ listener }) => listener.length > 0)
  .map<Connection>(({ dialer, listener }) => ({
    dialer: encode(dialer),
    listener: encode(listener),
  }))
writeFileSync(join(folder, 'connections.json'), `${JSON.stringify(wire, null, 2)}\n`)

// The snapshot has a field, rows, events and a timer. The log after it has another command.
const typed = await openNode({ ...commonOptions, name: 'a', directory: join(folder, 'machines'), machines })
await typed.machines.notes.add('in the snapshot')
await typed.machines.values.set('kept', 1)
await typed.machines.values.set('expiring', 2, { ttlMs: 1000 })
await typed.snapshot()
await typed.machines.notes.add('in the log')
// The backup also has a paused job and a held lock.
typed.machines.jobs.schedule('paused', { everyMs: 86_400_000 }, () => {})
while ((await typed.machines.jobs.list()).length === 0);
await typed.machines.jobs.pause('paused')
await typed.machines.locks.request('held', () =>
  pipeline(typed.backup(), createWriteStream(join(folder, 'machines.backup'))),
)
await typed.stop()
