/** The move of a client that writes often to the leader, which is node 1. */

import { defineMachine, locks, map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { maxExtraClients } from '../../src/client/placement.ts'
import type { Channel } from '../../src/client/protocol.ts'
import { start } from '../machines/cluster.ts'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { connectTo } from './cluster.ts'

const machines = {
  values: map<number>(),
  locks: locks(),
  list: defineMachine({
    state: () => ({ last: 0 }),
    commands: {
      /** Returns the argument of the previous call. */
      append({ state }, next: number) {
        const { last } = state
        state.last = next
        return last
      },
      fail() {
        throw new Error('a fault in the handler')
      },
    },
    queries: { last: ({ state }) => state.last },
  }),
}

/** Calls `call` with 1, 2 and so on, every `intervalMs` for `ms`, without waiting for its results. */
async function repeat<T>(
  cluster: NodeCluster,
  ms: number,
  intervalMs: number,
  call: (i: number) => Promise<T>,
) {
  const calls: Promise<T>[] = []
  for (let i = 1; i <= ms / intervalMs; i++) {
    calls.push(call(i))
    await cluster.sleep(intervalMs)
  }
  return Promise.all(calls)
}

async function connect(cluster: NodeCluster, ids?: number[]) {
  const connected = await connectTo(cluster, machines, ids)
  const { values } = connected.machines
  return { ...connected, values, write: (ms = 1500) => repeat(cluster, ms, 20, (i) => values.set('key', i)) }
}

clusterTest('a writer moves to the leader, and returns once it is idle', async (cluster) => {
  await start(cluster, machines)
  const { client, values, write, warnings } = await connect(cluster)
  await write()
  expect(client.member).toBe('n1')
  await cluster.sleep(62_000)
  expect(client.member).toBe('n2')
  expect(await values.get('key')).toBe(75)
  expect(warnings).toEqual([])
})

for (const [phase, slowRequest] of [
  ['is running', '"type":"open"'],
  ['awaits its position', '"type":"position"'],
] as const)
  clusterTest(`a writer stays while a watcher ${phase}, and moves afterward`, async (cluster) => {
    // The history holds the changes of 300 ms, so it would turn over during the handshake of a move.
    const small = { values: map<number>({ history: { maxBytes: 4000 } }), other: map<number>() }
    const on = await start(cluster, small)
    const { client, network } = await connectTo(cluster, small)
    const { values, other } = client.machines
    const write = (ms: number) => repeat(cluster, ms, 20, (i) => other.set('key', i))
    network.route = (message) => (message.includes(slowRequest) ? 1000 : 1)
    const watcher = values.watch({ key: 'quiet' })
    const next = watcher.next()
    next.catch(() => {})
    await Promise.all([write(3500), repeat(cluster, 3500, 20, (i) => on(1).values.set('key', i))])

    await values.set('quiet', 1)
    expect((await next).value).toMatchObject({ event: { key: 'quiet' } })
    expect(client.member).toBe('n2')
    await watcher.return?.()
    await write(3500)
    expect(client.member).toBe('n1')
  })

clusterTest('a writer that waits for a lock moves, and still learns of its turn at once', async (cluster) => {
  const on = await start(cluster, machines)
  const { client, write } = await connect(cluster)
  const held = await on(3).locks.acquire('a')
  const waiting = client.machines.locks.acquire('a')
  await write()
  expect(client.member).toBe('n1')

  await held.release()
  expect(await Promise.race([waiting, cluster.sleep(100)])).toHaveProperty('token')
})

clusterTest('overlapping commands keep their order, and none is sent twice', async (cluster) => {
  await start(cluster, machines)
  const { client, network } = await connect(cluster)
  let sent = 0
  network.route = (message) => {
    if (message.includes('"type":"command"')) sent++
    return 20
  }
  const { list } = client.machines
  const results = await repeat(cluster, 1500, 10, async (i) => {
    // A command in doubt would fail with an unknown outcome instead.
    const failure = expect(list.fail()).rejects.toMatchObject({ name: 'HandlerError' })
    const [previous] = await Promise.all([list.append(i), failure])
    expect(await list.with({ consistency: 'local' }).last()).toBeGreaterThanOrEqual(i)
    return previous
  })
  expect(client.member).toBe('n1')
  expect(results).toEqual(results.map((_, i) => i))
  expect(sent).toBe(300)
})

clusterTest('a writer follows the leadership after a failover', async (cluster) => {
  await start(cluster, machines)
  const { client, write } = await connect(cluster)
  await write()
  await cluster.stop(1)
  await write(5000)
  expect(client.member).toBe((await cluster.leader([2, 3])).name)
})

clusterTest('rare writers and local readers stay', async (cluster) => {
  await start(cluster, machines)
  const [rare, reader] = [await connect(cluster), await connect(cluster)]
  await Promise.all([
    repeat(cluster, 30_000, 1500, (i) => rare.values.set('key', i)),
    reader.write(),
    repeat(cluster, 1500, 10, () => reader.values.with({ consistency: 'local' }).get('key')),
  ])
  expect([rare, reader].map(({ client }) => client.member)).toEqual(['n2', 'n2'])
})

clusterTest('a writer that cannot reach the leader keeps its connection', async (cluster) => {
  await start(cluster, machines)
  const { client, network, write, warnings } = await connect(cluster, [2])
  const { memberEnd } = network
  await write(4000)
  expect([client.member, warnings]).toEqual(['n2', []])
  expect(network.memberEnd).toBe(memberEnd)
})

clusterTest('commands continue if the move cannot start in time', async (cluster) => {
  await start(cluster, machines)
  const { client, network, values, write } = await connect(cluster)
  await write(400)
  // One result is lost, so its command stays in flight.
  const memberEnd = network.memberEnd as Channel
  const send = memberEnd.send.bind(memberEnd)
  memberEnd.send = (message) => {
    if (String(message).includes('"outcome"')) memberEnd.send = send
    else send(message)
  }
  const stuck = Promise.allSettled([values.set('stuck', 1)])
  await write(4000)
  expect(client.member).toBe('n2')
  expect(await stuck).toMatchObject([{ reason: { applied: 'unknown' } }])
})

clusterTest('the leader takes a limited share of many writers', async (cluster) => {
  await start(cluster, machines)
  const writers = []
  for (let i = 0; i < 60; i++) writers.push(await connect(cluster))
  await Promise.all(
    writers.map(({ values }) => Promise.all(Array.from({ length: 45 }, (_, i) => values.set('key', i)))),
  )
  await cluster.sleep(25_000)
  const onLeader = writers.filter(({ client }) => client.member === 'n1').length
  expect(onLeader).toBeGreaterThan(maxExtraClients)
  // The count of a member is up to half a second old.
  expect(onLeader - (60 - onLeader)).toBeLessThanOrEqual(maxExtraClients + 8)
})
