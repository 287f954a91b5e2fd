/** The move of a client that writes often to the leader, which is node 1. */

import { defineMachine, map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { maxExtraClients } from '../../src/client/placement.ts'
import type { Channel } from '../../src/client/protocol.ts'
import { start } from '../machines/cluster.ts'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { connectTo } from './cluster.ts'

const machines = {
  values: map<number>(),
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
  const watcher = values.watch()
  await write()
  expect(client.member).toBe('n1')
  await cluster.sleep(62_000)
  expect(client.member).toBe('n2')

  await values.set('key', 76)
  for (let value = 1; value <= 76; value++)
    expect((await watcher.next()).value).toMatchObject({ event: { value } })
  expect(warnings).toEqual([])
})

clusterTest('a watcher without events survives the moves on a busy map', async (cluster) => {
  // The history holds the changes of 300 ms, which is less than the time between two statuses.
  const small = { values: map<number>({ history: { maxBytes: 4000 } }) }
  const on = await start(cluster, small)
  const { client } = await connectTo(cluster, small)
  const { values } = client.machines
  const next = values.watch({ key: 'quiet' }).next()
  next.catch(() => {})
  await repeat(cluster, 1500, 20, (i) => values.set('key', i))
  expect(client.member).toBe('n1')
  await cluster.sleep(55_000)
  expect(client.member).toBe('n1')
  await repeat(cluster, 7000, 20, (i) => on(1).values.set('key', i))
  expect(client.member).toBe('n2')

  await values.set('quiet', 1)
  expect((await next).value).toMatchObject({ event: { key: 'quiet' } })
})

clusterTest('a watcher without events survives a move that waits for many commands', async (cluster) => {
  const small = { values: map<number>({ history: { maxBytes: 4000 } }) }
  await start(cluster, small)
  const { client, network } = await connectTo(cluster, small)
  const { values } = client.machines
  const next = values.watch({ key: 'quiet' }).next()
  next.catch(() => {})
  // The commands in flight have more changes than the history holds.
  network.route = (message) => (message.includes('"type":"command"') ? 200 : 1)
  await repeat(cluster, 1500, 5, (i) => values.set('key', i))
  expect(client.member).toBe('n1')

  await values.set('quiet', 1)
  expect((await next).value).toMatchObject({ event: { key: 'quiet' } })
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

clusterTest('rare writers, local readers and clients with many watchers stay', async (cluster) => {
  await start(cluster, machines)
  const [rare, reader, watching] = [await connect(cluster), await connect(cluster), await connect(cluster)]
  for (let i = 0; i <= 100; i++) watching.values.watch({ key: `other-${i}` })
  await Promise.all([
    repeat(cluster, 30_000, 1500, (i) => rare.values.set('key', i)),
    reader.write(),
    repeat(cluster, 1500, 10, () => reader.values.with({ consistency: 'local' }).get('key')),
    watching.write(),
  ])
  expect([rare, reader, watching].map(({ client }) => client.member)).toEqual(['n2', 'n2', 'n2'])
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
