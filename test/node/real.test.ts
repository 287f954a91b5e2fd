/** Nodes on files and sockets, as a service runs them. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { bytesCodec, MemStorage, type NodeId, RaftNode } from 'quorate'
import { TcpTransport } from 'quorate/tcp'
import { FileSnapshotStore, WalStorage } from 'quorate/wal'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { type RegisterCommand, RegisterMachine } from '../support/register-machine.ts'
import { freePorts } from '../support/tcp-network.ts'

type Node = RaftNode<RegisterCommand, number, string, number>

interface Service {
  readonly node: Node
  readonly machine: RegisterMachine
  readonly transport: TcpTransport
  close(): Promise<void>
}

let folder: string
let ports: readonly number[]
const services = new Map<NodeId, Service>()

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-real-'))
  ports = await freePorts(4)
})
afterEach(async () => {
  for (const service of services.values()) await service.close()
  services.clear()
  rmSync(folder, { recursive: true })
})

function transportOf(id: NodeId, snapshots?: FileSnapshotStore, maxMessageBytes?: number): TcpTransport {
  const at = (port: number) => ({ host: '127.0.0.1', port })
  return new TcpTransport({
    cluster: 'test',
    listen: at(ports[id - 1] as number),
    peers: new Map([1, 2, 3].map((peer) => [peer, at(ports[peer - 1] as number)])),
    requestTimeoutMs: 20_000,
    snapshotStore: snapshots,
    maxMessageBytes,
  })
}

/** A node on its own folder and port. */
async function start(id: NodeId, machine = new RegisterMachine()): Promise<Service> {
  const directory = join(folder, `node-${id}`)
  // Small files: each is written full of zeros before it is used.
  const log = { directory: join(directory, 'log'), segmentSize: 8 * 2 ** 20 }
  const storage = await WalStorage.open({ ...log, cluster: 'test', node: id })
  const snapshots = await FileSnapshotStore.open({ directory: join(directory, 'snapshots') })
  const transport = transportOf(id, snapshots)
  const node = await RaftNode.start<RegisterCommand, number, string, number>({
    id,
    stateMachine: machine,
    storage,
    transport,
    snapshotStore: snapshots,
    bootstrap: id <= 3 ? { voters: [1, 2, 3] } : undefined,
    snapshots: { everyEntries: 100, trailingEntries: 10 },
    // As README says of busy machines, such as one that runs many tests.
    heartbeatIntervalMs: 100,
    electionTimeoutMs: 500,
    timeoutMs: 20_000,
  })
  const service = {
    node,
    machine,
    transport,
    close: async () => {
      await node.stop()
      await snapshots.close()
      await storage.close()
    },
  }
  services.set(id, service)
  return service
}

const nodeOf = (id: NodeId): Node => (services.get(id) as Service).node

test('three nodes write, one is gone and comes back, and all of them restart on what is on their disks', async () => {
  for (const id of [1, 2, 3]) await start(id)
  for (let i = 0; i < 50; i++) await nodeOf((i % 3) + 1).propose({ add: 1, to: 'x' })
  const leader = await nodeOf(1).waitForLeader()
  await services.get(leader)?.close()
  const other = (leader % 3) + 1
  for (let i = 0; i < 150; i++) await nodeOf(other).propose({ add: 1, to: 'x' })
  await start(leader)
  expect(await nodeOf(leader).read('x')).toBe(200)

  for (const service of services.values()) await service.close()
  for (const id of [1, 2, 3]) await start(id)
  expect(await nodeOf(2).read('x')).toBe(200)
  expect(await nodeOf(3).propose({ add: 1, to: 'x' })).toMatchObject({ result: 201 })
})

test('a command looks the same to each state machine, whichever way it has come', async () => {
  // Given state machines that keep what a command is as a text: of a Buffer something else than of other bytes
  const seen = [1, 2, 3].map((): string[] => [])
  const nodes = await Promise.all(
    seen.map((texts, i) =>
      RaftNode.start<Uint8Array, null, null, null>({
        id: i + 1,
        stateMachine: {
          apply: (command) => {
            texts.push(String(command))
            return null
          },
          snapshot: () => new Uint8Array(),
          restore: () => {},
        },
        codecs: { command: bytesCodec },
        storage: new MemStorage(),
        transport: transportOf(i + 1),
        bootstrap: { voters: [1, 2, 3] },
        electionTimeoutMs: 500,
        heartbeatIntervalMs: 100,
      }),
    ),
  )
  try {
    // When each node is given one, to the leader itself or to be passed on
    let last = 0
    for (const node of nodes) last = (await node.propose(Buffer.from('command'))).index
    for (const node of nodes) await node.waitForApplied(last)

    // Then
    const text = String(new TextEncoder().encode('command'))
    expect(seen).toEqual(seen.map(() => [text, text, text]))
  } finally {
    for (const node of nodes) await node.stop()
  }
})

test('a node that joins gets a large snapshot in pieces, at the address that came with the change', async () => {
  for (const id of [1, 2, 3]) await start(id)
  const names = Array.from({ length: 120 }, (_, i) => `${i} ${'long name '.repeat(2000)}`)
  await Promise.all(names.map((to, i) => nodeOf((i % 3) + 1).propose({ add: i, to })))
  const leader = nodeOf(await nodeOf(1).waitForLeader())
  await leader.snapshot()
  const joiner = await start(4)
  await leader.changeMembership({ add: 4, address: `127.0.0.1:${ports[3]}` })
  expect(await joiner.node.read(names[119] as string)).toBe(119)
  expect(joiner.machine.restores).toBe(1)
  expect(joiner.node.status().confState.voters).toEqual([1, 2, 3, 4])
})

test('of the snapshots that a node gets from its leader only the last stays on its disk', async () => {
  for (const id of [1, 2, 3]) await start(id)
  for (let round = 0; round < 4; round++) {
    await services.get(3)?.close()
    services.delete(3)
    for (let i = 0; i < 300; i++) await nodeOf(1).propose({ add: 1, to: 'x' })
    const { node, machine } = await start(3)
    expect(await node.read('x')).toBe(300 * (round + 1))
    expect(machine.restores).toBeGreaterThan(0)
  }
  const files = readdirSync(join(folder, 'node-3/snapshots')).filter((name) => name.endsWith('.snapshot'))
  expect(files.length).toBeLessThanOrEqual(2)
})

test('who was removed and has stopped is forgotten, and not dialled for ever', async () => {
  for (const id of [1, 2, 3]) await start(id)
  const leader = await nodeOf(1).waitForLeader()
  const [gone, stays] = [(leader % 3) + 1, ((leader + 1) % 3) + 1]
  const { confIndex } = nodeOf(leader).status()
  await nodeOf(leader).changeMembership({ remove: gone }, { expectedConfIndex: confIndex })
  await nodeOf(stays).barrier()
  await services.get(gone)?.close()
  const peersOf = (id: NodeId) =>
    services
      .get(id)
      ?.transport.status()
      .map((peer) => peer.id)
  await expect.poll(() => [peersOf(leader), peersOf(stays)]).toEqual([[stays], [leader]])
})

test('results that come back from the leader together may be longer than a message', async () => {
  const nodes = await Promise.all(
    [1, 2, 3].map((id) =>
      RaftNode.start<Uint8Array, Uint8Array>({
        id,
        stateMachine: {
          apply: ([byte = 0]) => new Uint8Array(100_000).fill(byte),
          snapshot: () => new Uint8Array(),
          restore: () => {},
        },
        codecs: { command: bytesCodec, result: bytesCodec },
        storage: new MemStorage(),
        transport: transportOf(id),
        bootstrap: { voters: [1, 2, 3] },
        electionTimeoutMs: 500,
        heartbeatIntervalMs: 100,
        timeoutMs: 20_000,
      }),
    ),
  )
  try {
    const leader = await (nodes[0] as (typeof nodes)[0]).waitForLeader()
    const asked = nodes[leader % 3] as (typeof nodes)[0]
    const all = Array.from({ length: 200 }, (_, byte) => asked.propose(Uint8Array.of(byte)))
    for (const [byte, { result }] of (await Promise.all(all)).entries())
      expect([result.length, result[99_999]]).toEqual([100_000, byte])
  } finally {
    for (const node of nodes) await node.stop({ transfer: false })
  }
})

test('a node and its network have the same store for snapshots, or it does not begin', async () => {
  const snapshotStore = await FileSnapshotStore.open({ directory: join(folder, 'snapshots') })
  const started = RaftNode.start({
    id: 1,
    stateMachine: new RegisterMachine(),
    storage: new MemStorage(),
    transport: transportOf(1),
    snapshotStore,
  })
  await expect(started).rejects.toMatchObject({ code: 'ERR_INVALID_OPTION', option: 'snapshotStore' })
})

test('where the network carries short messages only, what is written together travels in several', async () => {
  const nodes = await Promise.all(
    [1, 2, 3].map((id) =>
      RaftNode.start<RegisterCommand, number, string, number>({
        id,
        stateMachine: new RegisterMachine(),
        storage: new MemStorage(),
        transport: transportOf(id, undefined, 64 * 1024),
        bootstrap: { voters: [1, 2, 3] },
        maxCommandBytes: 16 * 1024,
        electionTimeoutMs: 500,
        heartbeatIntervalMs: 100,
        timeoutMs: 20_000,
      }),
    ),
  )
  try {
    for (const node of nodes) {
      await node.waitForLeader()
      await Promise.all(Array.from({ length: 60 }, () => node.propose({ add: 1, to: 'x'.repeat(10_000) })))
    }
    expect(await nodes[0]?.read('x'.repeat(10_000))).toBe(180)
  } finally {
    for (const node of nodes) await node.stop({ transfer: false })
  }
})
