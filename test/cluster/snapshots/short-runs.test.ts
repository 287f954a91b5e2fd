/** A node that stops directly after its writes, as in a script. */

import { expect } from 'vitest'
import { DiskMachine } from '../../support/disk-machine.ts'
import {
  clusterTest,
  ListMachine,
  type NodeCluster,
  type NodeOptions,
  type TestNode,
} from '../../support/node-cluster.ts'
import { range } from '../helpers.ts'

const snapshots = { everyEntries: 10, trailingEntries: 0, minRatio: 0 }

/** Returns a state machine whose snapshot has a chunk every 50 ms, for `durationMs`. */
function slowMachine(cluster: NodeCluster, durationMs: number): ListMachine {
  const machine = new ListMachine()
  async function* serialize(json: string): AsyncGenerator<Uint8Array> {
    for (let ms = 0; ms < durationMs; ms += 50) yield await cluster.sleep(50).then(() => Buffer.from(' '))
    yield Buffer.from(json)
  }
  machine.snapshot = () => {
    const json = JSON.stringify(machine.items)
    return { serialize: () => serialize(json) }
  }
  return machine
}

/** Starts node 1, proposes the commands, and stops it. Returns how long the stop took. */
async function run(cluster: NodeCluster, options: NodeOptions, commands: unknown[], timeoutMs?: number) {
  const node = await cluster.start(1, options)
  for (const command of commands) await node.propose(command)
  const startedAt = cluster.time.now
  await node.stop({ timeoutMs })
  const stopMs = cluster.time.now - startedAt
  await cluster.stop(1)
  return stopMs
}

/** Leaves node 1 stopped, with `count` commands in its log. */
async function prepare(cluster: NodeCluster, count: number): Promise<void> {
  const node = await cluster.bootstrap(1, { snapshots: false })
  for (const i of range(count)) await node.propose(i)
  await cluster.stop(1)
}

/** Returns the number of entries that a start would find. */
async function logLength(cluster: NodeCluster): Promise<number> {
  const storage = await cluster.openStorage(1)
  await storage.close()
  return storage.lastIndex() - storage.firstIndex() + 1
}

for (const [limit, policy] of Object.entries({
  everyEntries: {},
  everyBytes: { everyEntries: 1e6, everyBytes: 5000 },
}))
  clusterTest(`the log stays near twice ${limit}`, async (cluster) => {
    await prepare(cluster, 0)
    const options = { snapshots: { ...snapshots, ...policy }, machine: () => slowMachine(cluster, 300) }
    const commands = range(30).map((i) => String(i).padEnd(1000))
    for (const command of commands) {
      await run(cluster, options, [command])
      expect(await logLength(cluster)).toBeLessThan(25)
    }
    await cluster.start(1, options)
    expect(await cluster.converged()).toEqual(commands)
  })

clusterTest('a stop compacts the log behind a sync that the last write has started', async (cluster) => {
  const disk = { synced: { items: [], records: new Map() } }
  const options = { snapshots: { ...snapshots, everyBytes: 1000 }, machine: () => new DiskMachine(disk) }
  await cluster.bootstrap(1, options)
  await cluster.stop(1)
  cluster.host(1).diskLatencyMs = 20
  for (const _ of range(5)) await run(cluster, options, ['x'.repeat(1000)])
  expect(await logLength(cluster)).toBeLessThan(3)
})

clusterTest('a stop does not wait if the log has become long only since the start', async (cluster) => {
  await prepare(cluster, 12)
  const options = { snapshots, machine: () => slowMachine(cluster, 5000) }
  expect(await run(cluster, options, range(30))).toBeLessThan(100)
})

clusterTest('a stop without a timeout finishes an overdue snapshot that takes seconds', async (cluster) => {
  await prepare(cluster, 30)
  await run(cluster, { snapshots, machine: () => slowMachine(cluster, 3000) }, ['a'])
  expect(await logLength(cluster)).toBeLessThan(10)
})

clusterTest('a stop waits for an overdue snapshot only until its timeout', async (cluster) => {
  await prepare(cluster, 30)
  const options = { snapshots, machine: () => slowMachine(cluster, 12_000) }
  expect(await run(cluster, options, ['a'], 0)).toBeLessThan(100)
  expect(await run(cluster, options, ['b'])).toBeLessThan(9100)
  expect(await logLength(cluster)).toBeGreaterThan(30)

  expect(await run(cluster, options, ['c'], 60_000)).toBeLessThan(25_000)
  expect(await logLength(cluster)).toBeLessThan(10)
})

clusterTest('a stop does not wait for a snapshot that fails, or if snapshots are off', async (cluster) => {
  await prepare(cluster, 30)
  const machine = () => Object.assign(new ListMachine(), { snapshot: () => Promise.reject(new Error('bug')) })
  expect(await run(cluster, { snapshots, machine }, ['a'])).toBeLessThan(100)
  expect(await run(cluster, { snapshots: false }, ['b'])).toBeLessThan(100)
})

/** Starts three members whose logs are overdue for a snapshot that takes 5 s. Returns the leader. */
async function startOverdue(cluster: NodeCluster): Promise<TestNode> {
  const first = await cluster.bootstrap(3, { snapshots: false })
  for (const i of range(30)) await first.propose(i)
  await cluster.converged()
  for (const id of [1, 2, 3]) await cluster.stop(id)
  const options = { snapshots, machine: () => slowMachine(cluster, 5000) }
  await Promise.all([1, 2, 3].map((id) => cluster.start(id, options)))
  const leader = await cluster.leader()
  await leader.propose('a')
  return leader
}

clusterTest('a node that still leads other voters does not wait for its snapshot', async (cluster) => {
  const leader = await startOverdue(cluster)
  const startedAt = cluster.time.now
  await leader.stop({ transfer: false })
  expect(cluster.time.now - startedAt).toBeLessThan(500)
})

clusterTest('a leader that has transferred its leadership finishes its snapshot', async (cluster) => {
  await startOverdue(cluster)
  await cluster.elect(1)
  await cluster.node(1).stop()
  await cluster.stop(1)
  expect(await logLength(cluster)).toBeLessThan(10)
})
