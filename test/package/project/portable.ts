/** Uses the entry points that need no Node.js API. */

import { MemStorage, RaftError, RawNode } from 'quorate-raft'
import { CommandRejectedError, type StateMachine } from 'quorate-raft/cluster'
import { decodeMessage, encodeMessage } from 'quorate-raft/codec'
import { defineMachine, locks, map, scheduler, table } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'

export function counter(): StateMachine<number, number, void, number> {
  let total = 0
  return {
    apply(amount) {
      if (amount < 0) throw new CommandRejectedError('negative')
      return (total += amount)
    },
    query: () => total,
    snapshot: () => new TextEncoder().encode(String(total)),
    restore: (bytes) => void (total = Number(new TextDecoder().decode(bytes))),
  }
}

export function expectEqual(actual: unknown, expected: unknown): void {
  if (JSON.stringify(actual) !== JSON.stringify(expected))
    throw new Error(`Expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`)
}

/** Returns an encoded message, which must be the same in every runtime. */
export async function runPortable(): Promise<string> {
  expectEqual(new RawNode({ id: 1, storage: new MemStorage() }).status().role, 'follower')
  const message = { type: 'MsgTimeoutNow', from: 1, to: 2, term: 3 } as const
  const encoded = encodeMessage(message)
  expectEqual(decodeMessage(encoded).type, message.type)

  // No seed, in order to test the timers of each runtime. The long timeout tolerates a busy machine.
  const cluster = await startTestCluster({ stateMachine: counter, electionTimeoutMs: 1000 })
  for (const node of cluster.nodes) await node.propose(5)
  for (const node of cluster.nodes) expectEqual(await node.read(), 15)
  const leader = await cluster.leader()
  const rejection: unknown = await leader.propose(-1).catch((error: unknown) => error)
  expectEqual(rejection instanceof RaftError && rejection.code, 'ERR_COMMAND_REJECTED')
  await cluster.stop()
  await runMachines()
  return Array.from(encoded).join(' ')
}

async function runMachines(): Promise<void> {
  const tags = defineMachine({
    state: () => ({ tags: table<null>() }),
    commands: {
      add({ state }, tag: string) {
        state.tags.set(tag, null)
        return state.tags.size
      },
    },
    queries: { has: ({ state }, tag: string) => state.tags.has(tag) },
  })
  const cluster = await startTestCluster({
    seed: 1,
    machines: { tags, locks: locks(), slots: map<number>(), jobs: scheduler() },
  })
  const node = await cluster.leader()
  const size: number = await node.machines.locks.request('a', () => node.machines.tags.add('x'))
  const { slots, jobs } = node.machines
  const changes = slots.watch()
  jobs.schedule('job', { everyMs: 100 }, ({ slot }) => slots.set(String(slot), slot, { ttlMs: 1 }))
  for await (const { event } of changes) if (event.type === 'expire') break
  await node.snapshot()
  const restarted = await cluster.restartNode(node.name)
  expectEqual([size, await restarted.machines.tags.has('x')], [1, true])
  await cluster.stop()
}
