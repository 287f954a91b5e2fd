/** The move of a client that writes often to the leader, which is node 1. */

import { defineMachine, locks, map } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { maxExtraClients } from '../../src/client/placement.ts'
import type { Channel } from '../../src/client/protocol.ts'
import { Subscription } from '../../src/client/subscription.ts'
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

clusterTest(
  'overlapping commands keep their order across a move, and none is sent twice',
  async (cluster) => {
    await start(cluster, machines)
    const { client, network } = await connect(cluster)
    let sent = 0
    network.route = (message) => {
      if (message.includes('"type":"command"')) sent++
      return 20
    }
    const { list } = client.machines
    async function append(i: number) {
      // A command in doubt would fail with an unknown outcome instead.
      const failure = expect(list.fail()).rejects.toMatchObject({ name: 'HandlerError' })
      const [previous] = await Promise.all([list.append(i), failure])
      expect(await list.with({ consistency: 'local' }).last()).toBeGreaterThanOrEqual(i)
      return previous
    }
    const results = []
    for (let done = 0; done < 150; done += 10)
      results.push(...(await repeat(cluster, 100, 10, (i) => append(done + i))))
    expect(client.member).toBe('n1')
    expect(results).toEqual(results.map((_, i) => i))
    expect(sent).toBe(300)
  },
)

clusterTest(
  'no write waits for a move while a command with high priority is always in flight',
  async (cluster) => {
    await start(cluster, machines)
    const { client, network, values } = await connect(cluster)
    await values.set('session', 1)
    network.route = () => 20
    await Promise.all([
      repeat(cluster, 4000, 30, (i) => values.with({ priority: 'high' }).set('lease', i)),
      repeat(cluster, 4000, 50, (i) => values.with({ timeoutMs: 200 }).set('key', i)),
    ])
    expect(client.member).toBe('n2')
  },
)

clusterTest('a sequential writer moves without a pause, although the handshake is slow', async (cluster) => {
  await start(cluster, machines)
  const { client, network, values } = await connect(cluster)
  await values.set('session', 1)
  network.route = (message) => (message.includes('"type":"open"') ? 500 : 20)
  for (let i = 0; i < 60; i++) {
    const startedAt = cluster.time.now
    await values.set('key', i)
    expect(cluster.time.now - startedAt).toBeLessThan(60)
  }
  expect(client.member).toBe('n1')
})

clusterTest('a writer stays if the leader is too far away for its timeouts', async (cluster) => {
  await start(cluster, machines)
  const { client, network, values } = await connect(cluster)
  network.route = (message) => (message.includes('"type":"open"') ? 300 : 1)
  await repeat(cluster, 3000, 20, (i) => values.with({ timeoutMs: 200 }).set('key', i))
  expect(client.member).toBe('n2')
})

clusterTest(
  'a local query after a move has the last write, although the new member lags',
  async (cluster) => {
    await start(cluster, machines)
    const { client, network, values, write } = await connect(cluster)
    await write()
    // The client writes once more while its probe of node 2 is opening, and that node misses the write.
    let written: Promise<void> | undefined
    network.route = (message) => {
      if (!message.includes('"name":"n2"') || !message.includes('"outcome"')) return 1
      cluster.filter = ({ to }) => to !== cluster.node(2).id
      written = values.set('key', -1)
      return 20
    }
    await cluster.until(() => written !== undefined, 70_000)
    await written
    await cluster.sleep(30)
    expect(client.member).toBe('n1')

    void cluster.sleep(30).then(() => (cluster.filter = () => true))
    expect(await values.with({ consistency: 'local' }).get('key')).toBe(-1)
    expect(client.member).toBe('n2')
  },
)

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

test('a lock that waits keeps the client from a member that has yet to reach its position', () => {
  const subscription = new Subscription()
  const request = { type: 'watch' } as const
  const selection = { key: undefined, prefix: undefined }
  const callbacks = { onEvent() {}, onProgress() {}, onError() {} }
  subscription.add({ machine: 'locks', request, selection, ...callbacks }, { after: '3-70-abc' })
  expect([69, 70].map((revision) => subscription.canMove(revision))).toEqual([false, true])
})
