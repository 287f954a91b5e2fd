/**
 * The control plane of a sharded service. Each process is a member, a worker and a candidate for the
 * controller, which spreads the shards over the live workers.
 */

import { setTimeout } from 'node:timers/promises'
import { type Fence, locks, map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'

/** The worker of a shard, and the fencing token of the controller that has assigned it. */
export interface Assignment {
  readonly worker: string
  readonly token: number
}

const { NAME: name = 'a', DIRECTORY: directory = '.data/control-plane/a', MEMBERS = '{}' } = process.env
const shardNames = Array.from({ length: 64 }, (_, i) => `shard-${i}`)
const ttlMs = 3000

const node = await openNode({
  name,
  directory,
  members: JSON.parse(MEMBERS) as Record<string, string>,
  machines: { workers: map<{ pid: number }>(), shards: map<Assignment>(), locks: locks() },
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void node.stop())
const { workers, shards } = node.machines
const election = node.machines.locks.election('controller', { value: { pid: process.pid }, ttlMs })

/** Returns the new worker of each shard that must move, so that the loads differ by at most one shard. */
function plan(live: readonly string[], assigned: ReadonlyMap<string, Assignment>): Map<string, string> {
  const shardsOf = (worker: string): string[] =>
    shardNames.filter((shard) => assigned.get(shard)?.worker === worker)
  // The workers that have the most shards get the larger shares, which avoids needless moves.
  const shares = live
    .toSorted((a, b) => shardsOf(b).length - shardsOf(a).length)
    .map((worker, i) => {
      const share = Math.ceil((shardNames.length - i) / live.length)
      return { worker, share, kept: shardsOf(worker).slice(0, share) }
    })
  const kept = new Set(shares.flatMap((one) => one.kept))
  const free = shardNames.filter((shard) => !kept.has(shard))
  const moves = new Map<string, string>()
  for (const { worker, share, kept: own } of shares)
    for (const shard of free.splice(0, share - own.length)) moves.set(shard, worker)
  return moves
}

async function move(shard: string, worker: string, leadership: Fence): Promise<void> {
  const { signal, token } = leadership
  // The limit also counts the moves that a deposed controller has not finished.
  await node.machines.locks.request('moves', { limit: 3, ttlMs, signal }, async () => {
    await setTimeout(50, undefined, { signal }) // A real service copies the shard's data here.
    // The cluster refuses this write if the controller was deposed meanwhile, as during a long pause.
    await shards.with({ fence: leadership }).set(shard, { worker, token })
  })
}

/** Runs while this process is the controller. After an error, the leadership passes on. */
async function control(leadership: Fence): Promise<void> {
  for await (const _ of workers.follow({ signal: leadership.signal })) {
    // Further workers may have come or gone during the previous moves.
    const live = (await workers.list()).entries.map(([worker]) => worker)
    const moves = plan(live, new Map((await shards.list()).entries))
    await Promise.all(Array.from(moves, ([shard, worker]) => move(shard, worker, leadership)))
  }
}

async function work(): Promise<void> {
  // The key lasts as long as this process, and returns by itself after a pause or a partition.
  await workers.register(name, { pid: process.pid }, { ttlMs })
  let previous = -1
  for await (const { entries } of shards.follow()) {
    const count = [...entries.values()].filter(({ worker }) => worker === name).length
    if (count !== previous) console.log(`serving ${count} shards`)
    previous = count
  }
}

async function reportController(): Promise<void> {
  for await (const leader of election.observe())
    console.log(leader === null ? 'no controller' : `controller ${leader.member}, pid ${leader.value?.pid}`)
}

await Promise.all([work(), reportController(), election.run(control)])
