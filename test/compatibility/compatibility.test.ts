/** Reads what each released version wrote to disk and to the network (docs/reference/compatibility.md). */

import { cpSync, createReadStream, existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { jsonCodec, type RefusedError } from 'quorate-raft/cluster'
import { decodeMessage, encodeMessage } from 'quorate-raft/codec'
import { inspectLog, openNode, recoverCluster, restoreBackup } from 'quorate-raft/node'
import { WalStorage } from 'quorate-raft/wal'
import { describe, expect, test } from 'vitest'
import { decodeMessage as decodeClientMessage } from '../../src/client/protocol.ts'
import { decodeRequest, encodeRequest } from '../../src/cluster/peers/rpc/request-envelope.ts'
import { decodeEnvelopes, encodeEnvelope, packEntries } from '../../src/cluster/state/envelope.ts'
import { systemClock } from '../../src/common/time/clock.ts'
import { encodeHeader, FrameReader, FrameType } from '../../src/transport/tcp/framing.ts'
import {
  decodeHello,
  decodeReply,
  encodeHello,
  encodeReply,
  handshakeSize,
  type Hello,
} from '../../src/transport/tcp/handshake.ts'
import { decodeSources, encodeSources } from '../../src/transport/tcp/sources.ts'
import { collidingText } from '../../tools/support/crc-collision.ts'
import { freePorts } from '../../tools/support/ports.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { take } from '../machines/cluster.ts'
import { quorate } from '../support/command.ts'
import { until } from '../support/recorder.ts'
import { setVersion } from '../support/wal.ts'
import { frame, RawClient } from '../transport/tcp/nodes.ts'
import { commonOptions, type Connection, list, machines, migratedMachines } from './application.ts'

const fixtures = join(import.meta.dirname, 'fixtures')
// A release that changes no format has only the traffic of its built-in machines.
const versions = readdirSync(fixtures).filter((version) => existsSync(join(fixtures, version, 'node')))
/** The versions that share no protocol version with this release. */
const refusedPeers = ['1.0.0-rc.1']
const compatiblePeers = versions.filter((version) => !refusedPeers.includes(version))
/** The versions that wrote their fixtures at format level 1. */
const withoutDigests = new Set(['1.0.0-rc.1', '1.0.0-rc.2'])
const items = ['in a session', 'with a key', { forwarded: true }, [['key', 1]], 'last']

// The cluster remembers idempotency keys for a limited time, and a fixture only gets older.
const clock = { ...systemClock, wallTime: () => 0 }

const handshakeOf = (bytes: Buffer): Buffer => bytes.subarray(0, handshakeSize(bytes))

function connectionsOf(version: string) {
  const json = gunzipSync(readFileSync(join(fixtures, version, 'connections.json.gz'))).toString()
  return (JSON.parse(json) as Connection[]).map((connection) => {
    const dialer = Buffer.from(connection.dialer, 'base64')
    const { stream } = decodeHello(handshakeOf(dialer)) as Hello
    return { stream, dialer, listener: Buffer.from(connection.listener, 'base64') }
  })
}

function framesOf(bytes: Buffer): { type: number; payload: Buffer }[] {
  const frames: { type: number; payload: Buffer }[] = []
  const limits = Object.fromEntries(Object.values(FrameType).map((type) => [type, Infinity]))
  new FrameReader(limits, (type, payload) => frames.push({ type, payload })).push(
    bytes.subarray(handshakeSize(bytes)),
  )
  return frames
}

function clientMessagesOf(bytes: Buffer) {
  return framesOf(bytes)
    .filter(({ type }) => type === FrameType.data)
    .map(({ payload }) => {
      const { header, value } = decodeClientMessage(payload.toString())
      const { id, type, outcome } = header as { id?: number; type?: string; outcome?: string }
      return { id, type, outcome, value, payload }
    })
}

/** Decodes one direction of a connection, and encodes the result again. */
function transcode(
  stream: Hello['stream'],
  side: keyof Connection,
  bytes: Buffer,
): { values: unknown[]; bytes: Buffer } {
  const handshake = handshakeOf(bytes)
  const values: unknown[] = [side === 'dialer' ? decodeHello(handshake) : decodeReply(handshake)]
  const chunks: Uint8Array[] = [
    side === 'dialer' ? encodeHello(values[0] as Hello) : encodeReply(decodeReply(handshake)),
  ]
  for (const { type, payload } of framesOf(bytes)) {
    let encoded: Uint8Array = payload
    if (type === FrameType.message) {
      values.push(decodeMessage(payload))
      encoded = encodeMessage(decodeMessage(payload))
    } else if (type === FrameType.sources) {
      values.push(decodeSources(payload))
      encoded = encodeSources(decodeSources(payload))
    } else if (type === FrameType.request && stream === 'snapshot') {
      const snapshot = decodeMessage(payload.subarray(4))
      values.push(snapshot)
      encoded = Buffer.concat([payload.subarray(0, 4), encodeMessage(snapshot)])
    } else if (type === FrameType.request && stream !== 'admin') {
      const request = decodeRequest(payload.subarray(4))
      values.push(request)
      encoded = Buffer.concat([payload.subarray(0, 4), encodeRequest(request)])
    } else values.push({ type, payload: payload.toString('latin1', 0, 1024) })
    chunks.push(encodeHeader(type as FrameType, [encoded]), encoded)
  }
  return { values, bytes: Buffer.concat(chunks) }
}

function copyFixture(version: string, name: string): string {
  const directory = temporaryDirectory()
  cpSync(join(fixtures, version, name), directory, { recursive: true })
  return directory
}

function filesIn(directory: string): string[][] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(directory, name)).isFile())
    .map((name) => [name, readFileSync(join(directory, name), 'base64')])
}

const code = 'ERR_UNSUPPORTED_FORMAT'
const message = expect.stringMatching(/format version.*Upgrade quorate-raft/) as string

const unknownVersion = 99

function copyWithUnknownVersion(kind: string): string {
  const directory = copyFixture(versions[0]!, kind)
  for (const name of readdirSync(join(directory, 'raft')).filter((one) => /MANIFEST|\.wal$/.test(one)))
    setVersion(join(directory, 'raft', name), unknownVersion)
  return directory
}

test.each([2, unknownVersion])('a backup of format version %i is refused', async (version) => {
  const directory = temporaryDirectory()
  const backup = [readFileSync(join(fixtures, versions[0]!, 'node.backup')).with('QRTB'.length, version)]
  await expect(restoreBackup({ name: 'a', directory, backup })).rejects.toMatchObject({ code, message })
})

describe.each(['node', 'machines'])(
  'a %s directory of an unknown format is refused, and left intact',
  (kind) => {
    const backup = join(fixtures, versions[0]!, 'node.backup')

    test.each<[string, (directory: string) => Promise<unknown>]>([
      ['openNode', (directory) => openNode({ ...commonOptions, name: 'a', directory, stateMachine: list() })],
      [
        'WalStorage',
        (directory) => WalStorage.open({ directory: join(directory, 'raft'), cluster: 'quorate', node: 'a' }),
      ],
      ['inspectLog', (directory) => inspectLog({ name: 'a', directory })],
      ['recoverCluster', (directory) => recoverCluster({ name: 'a', directory, acceptDataLoss: true })],
      [
        'restoreBackup',
        (directory) => restoreBackup({ name: 'a', directory, backup: [readFileSync(backup)] }),
      ],
    ])('by %s', async (_, open) => {
      const directory = copyWithUnknownVersion(kind)
      const before = filesIn(directory)
      await expect(open(directory)).rejects.toMatchObject({ code, message })
      expect(filesIn(directory)).toEqual(before)
    })

    test.each([
      ['inspect', [], { code, message }],
      ['recover', [], { code, message }],
      ['restore', [backup, '--name', 'a'], { code, message }],
    ])('by `quorate-raft %s`', async (command, args, error) => {
      const directory = copyWithUnknownVersion(kind)
      const before = filesIn(directory)
      const { code: exitCode, out } = await quorate(command, ...args, directory, '--yes', '--json')
      expect([exitCode, JSON.parse(out)]).toMatchObject([2, { error }])
      expect(filesIn(directory)).toEqual(before)
    })
  },
)

test('the fixtures have every type of frame', () => {
  const sent = compatiblePeers.flatMap(connectionsOf).flatMap(({ dialer, listener }) => [dialer, listener])
  expect(new Set(sent.flatMap(framesOf).map(({ type }) => type))).toEqual(new Set(Object.values(FrameType)))
})

describe.each(versions)('version %s', (version) => {
  const copy = (name: string): string => copyFixture(version, name)

  test("a node's directory keeps its state, members and idempotency keys", async () => {
    await using node = await openNode({
      ...commonOptions,
      name: 'a',
      directory: copy('node'),
      stateMachine: list(),
      clock,
    })
    expect(await node.read()).toEqual(items)
    expect(node.members().map(({ name }) => name)).toEqual(['a'])
    expect((await node.propose('with a key', { idempotencyKey: 'first' })).result).toBe(2)
    expect((await node.propose({ forwarded: true }, { idempotencyKey: 'second' })).result).toBe(3)
    expect((await node.propose('new')).result).toBe(items.length + 1)
  })

  test.each(['directory', 'backup'])(
    'a %s keeps its format level, and the digests of its keys',
    async (source) => {
      const member = { name: 'a', directory: source === 'backup' ? temporaryDirectory() : copy('node') }
      if (source === 'backup')
        await restoreBackup({ ...member, backup: createReadStream(join(fixtures, version, 'node.backup')) })
      await using node = await openNode({ ...commonOptions, ...member, stateMachine: list(), clock })
      const encode = (command: string): Uint8Array => jsonCodec().encode(command)
      const outcome = await node
        .propose(collidingText(encode('with a key'), encode), { idempotencyKey: 'first' })
        .then(
          ({ result }) => result,
          (error: unknown) => (error as RefusedError).reason,
        )
      expect([node.status().formatLevel, outcome]).toEqual(
        withoutDigests.has(version) ? [1, 2] : [2, 'idempotency-key-reused'],
      )
    },
  )

  test('a directory has the current format once it has been opened, so an earlier release refuses it', async () => {
    const directory = copy('node')
    await (await openNode({ ...commonOptions, name: 'a', directory, stateMachine: list() })).stop()
    expect(readFileSync(join(directory, 'raft', 'MANIFEST')).readUInt32LE(8)).toBe(4)
  })

  test('machines keep their fields, rows, events and timers', async () => {
    await using node = await openNode({
      ...commonOptions,
      name: 'a',
      directory: copy('machines'),
      machines,
    })
    const { notes, values } = node.machines
    expect(await notes.all()).toEqual([2, ['in the log', new Date(2)], ['in the snapshot', new Date(1)]])
    expect(await take(values.watch({ after: '0' }), 3)).toMatchObject([
      { event: { type: 'set', key: 'kept' } },
      { event: { type: 'set', key: 'expiring' } },
      { event: { type: 'expire', key: 'expiring' } },
    ])
    expect((await values.list()).entries).toEqual([['kept', 1]])
    if (version === '1.0.0-rc.1') expect(await values.getEntry('kept')).toEqual({ value: 1, revision: 1 })
  })

  test('a backup of machines keeps their rows, locks and jobs', async () => {
    const member = { name: 'restored', directory: temporaryDirectory() }
    await restoreBackup({ ...member, backup: createReadStream(join(fixtures, version, 'machines.backup')) })
    await using node = await openNode({ ...commonOptions, ...member, machines })
    expect(await node.machines.values.get('kept')).toBe(1)
    expect(await node.machines.locks.query()).toMatchObject({ held: [{ name: 'held', member: 'a' }] })
    expect(await node.machines.jobs.list()).toMatchObject([{ name: 'paused', isPaused: true }])

    const { jobs } = node.machines
    const run = new Promise((resolve) => jobs.schedule('paused', { everyMs: 86_400_000 }, resolve))
    await jobs.trigger('paused')
    expect(await run).toMatchObject({ attempt: 1 })
  })

  test('a backup is restored', async () => {
    const member = { name: 'restored', directory: temporaryDirectory() }
    await restoreBackup({ ...member, backup: createReadStream(join(fixtures, version, 'node.backup')) })
    await using node = await openNode({ ...commonOptions, ...member, stateMachine: list() })
    expect(await node.read()).toEqual(items)
  })

  test('a recovered directory starts', async () => {
    await using node = await openNode({
      ...commonOptions,
      name: 'a',
      directory: copy('recovered'),
      stateMachine: list(),
    })
    expect(await node.read()).toEqual(items)
  })

  test.each(['directory', 'backup'])(
    "a %s keeps a migration and a client's idempotency key",
    async (source) => {
      const member = { name: 'a', directory: source === 'backup' ? temporaryDirectory() : copy('migrated') }
      if (source === 'backup')
        await restoreBackup({
          ...member,
          backup: createReadStream(join(fixtures, version, 'migrated.backup')),
        })
      await using node = await openNode({ ...commonOptions, ...member, machines: migratedMachines, clock })
      const { notes } = node.machines
      expect(await notes.count()).toBe(5)
      expect(await notes.with({ idempotencyKey: 'once' }).increment()).toBe(5)
    },
  )

  test('every kind of operation decodes to the same value, and encodes to the same bytes unless it is only read', async () => {
    const entry = new Uint8Array(readFileSync(join(fixtures, version, 'operations.entry')))
    const envelopes = decodeEnvelopes(entry)
    if (!envelopes.some(({ operation }) => operation.type === 'command' && operation.hasLegacyKey))
      expect(packEntries(envelopes.map(encodeEnvelope), 255, Infinity)).toEqual([entry])
    const lines = envelopes.map((envelope) => `${toJson(envelope)}\n`)
    await expect(lines.join('')).toMatchFileSnapshot(join(fixtures, version, 'operations.txt'))
  })
})

test.each(versions.filter((version) => !withoutDigests.has(version)))(
  'in a directory of version %s, only the keys from after the activation have digests',
  async (version) => {
    const member = { name: 'a', directory: copyFixture(version, 'activated') }
    await using node = await openNode({ ...commonOptions, ...member, machines, clock })
    const encode = (key: string): Uint8Array => jsonCodec().encode(['values', 'increment', key, 1])
    const increment = (idempotencyKey: string, key: string) =>
      node.machines.values
        .with({ idempotencyKey })
        .increment(key, 1)
        .catch((error: unknown) => (error as RefusedError).reason)
    const outcomes = (key: string) =>
      Promise.all(['before', 'in the snapshot', 'in the log'].map((one) => increment(one, key)))

    expect(await outcomes('n')).toEqual([1, 2, 3])
    const reused = 'idempotency-key-reused'
    expect(await outcomes(collidingText(encode('n'), encode))).toEqual([1, reused, reused])
  },
)

describe.each(compatiblePeers)('a peer of version %s', (version) => {
  test("a client's commands and queries get the same responses", async () => {
    const [port = 0] = await freePorts(1)
    const member = { name: 'a', directory: copyFixture(version, 'migrated'), listen: `127.0.0.1:${port}` }
    await using node = await openNode({ ...commonOptions, ...member, machines: migratedMachines, clock })
    await node.barrier()
    const { dialer, listener } = connectionsOf(version).find(({ stream }) => stream === 'client')!
    const requests = clientMessagesOf(dialer).filter(({ type = '' }) =>
      ['open', 'command', 'query'].includes(type),
    )
    expect(requests).toHaveLength(4)
    const client = new RawClient(port)
    client.write(handshakeOf(dialer))
    await until(() => client.received.length > 0, 'the handshake')
    for (const { id, type, payload } of requests) {
      const responseIn = (bytes: Buffer) => clientMessagesOf(bytes).find((response) => response.id === id)
      client.write(frame(FrameType.data, payload))
      await until(() => responseIn(client.received) !== undefined, `response ${id}`)
      const value = type === 'open' ? (expect.any(String) as string) : responseIn(listener)!.value
      expect(responseIn(client.received)).toMatchObject({ outcome: 'result', value })
    }
  })

  test('network traffic decodes to the same values, and encodes to the same bytes', async () => {
    const lines = connectionsOf(version).flatMap((connection, i) =>
      (['dialer', 'listener'] as const).flatMap((side) => {
        const { values, bytes } = transcode(connection.stream, side, connection[side])
        expect(bytes.toString('base64')).toBe(connection[side].toString('base64'))
        return values.map((value) => `${i} ${side} ${toJson(value)}\n`)
      }),
    )
    await expect(lines.join('')).toMatchFileSnapshot(join(fixtures, version, 'connections.txt'))
  })
})

test.each(refusedPeers)('the members, clients and commands of version %s are refused', async (version) => {
  const [port = 0] = await freePorts(1)
  const member = { name: 'a', directory: copyFixture(version, 'migrated'), listen: `127.0.0.1:${port}` }
  await using _ = await openNode({ ...commonOptions, ...member, machines: migratedMachines })
  for (const { dialer } of connectionsOf(version)) {
    const client = new RawClient(port)
    client.write(handshakeOf(dialer))
    await until(() => client.received.length > 0, 'the reply')
    expect(decodeReply(client.received)).toEqual({
      status: 'version',
      text: expect.stringMatching(/protocol versions 1 to 1, but node a supports 2 to 2/) as string,
    })
  }
})

function toJson(value: unknown): string {
  return JSON.stringify(value, (_, item: unknown) =>
    item instanceof Uint8Array ? Buffer.from(item).toString('hex') : item,
  )
}
