import { locks, map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { eventWindow } from '../../src/client/protocol.ts'
import type { ClientNetwork, Route } from '../../tools/sim/node/machines/client-network.ts'
import { start, take } from '../machines/cluster.ts'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { connectTo } from './cluster.ts'

const machines = {
  values: map<string>(),
  short: map<string>({ history: { maxBytes: 500_000 } }),
  locks: locks(),
}
const large = 'x'.repeat(100_000)
const keys = Array.from({ length: 20 }, (_, i) => `large/${i}`)

/** Returns the types of the messages in one direction from now on. */
function recordTypes(network: ClientNetwork, only: 'request' | 'response'): string[] {
  const types: string[] = []
  network.route = (message, direction) => {
    if (direction === only) types.push(...(/^.*"type":"(\w+)"/.exec(message)?.slice(1) ?? []))
    return 1
  }
  return types
}

clusterTest(
  'thousands of idle watchers send no requests, and share the message of an event',
  async (cluster) => {
    const on = await start(cluster, machines)
    const { client, network } = await connectTo(cluster, machines)
    const events = Array.from({ length: 2000 }, () => client.machines.values.watch({ key: 'a' }).next())
    await cluster.sleep(1000)
    const requests = recordTypes(network, 'request')
    await on(1).values.set('b', large)
    await cluster.sleep(3000)
    expect(requests).toEqual([])
    const pushes = recordTypes(network, 'response')
    await on(1).values.set('a', '1'.repeat(1000))
    await Promise.all(events)
    expect(pushes.filter((type) => type === 'events')).toHaveLength(1)
  },
)

clusterTest('a free lock takes one round trip, and all locks share one watcher', async (cluster) => {
  await start(cluster, machines)
  const { client, network } = await connectTo(cluster, machines)
  await client.machines.values.set('a', '1')
  const requests = recordTypes(network, 'request')
  for (const name of ['a', 'b']) await client.machines.locks.acquire(name)
  await cluster.sleep(2000)
  expect(requests).toEqual(['watch', 'command', 'command'])
})

clusterTest(
  'a slow watcher delays no other, and continues from the history while that has its events',
  async (cluster) => {
    await start(cluster, machines)
    const { values, short } = (await connectTo(cluster, machines)).machines
    const [slow, expired, fast] = [values.watch(), short.watch(), take(short.watch(), keys.length)]
    for (const key of keys) await Promise.all([values.set(key, large), short.set(key, large)])
    expect((await fast).map(({ event }) => event.key)).toEqual(keys)
    expect((await take(slow, keys.length)).map(({ event }) => event.key)).toEqual(keys)
    await expect(take(expired, keys.length)).rejects.toMatchObject({ reason: 'expired' })
  },
)

clusterTest('a member sends one window of events, and the next member sends the rest', async (cluster) => {
  const on = await start(cluster, machines)
  const { client, network } = await connectTo(cluster, machines)
  const events = take(client.machines.values.watch(), keys.length)
  await cluster.sleep(100)
  let length = 0
  network.route = (message, direction) => {
    length += message.length
    return direction === 'request' ? 10_000 : 1
  }
  for (const key of keys) await on(1).values.set(key, large)
  await cluster.sleep(600)
  expect(length).toBeLessThan(400_000)
  cluster.crash(2)
  network.route = () => 1
  expect((await events).map(({ event }) => event.key)).toEqual(keys)
})

/** Returns a route whose responses take `latencyMs`, after they have passed a link of limited bandwidth. */
function link(cluster: NodeCluster, latencyMs: number, charactersPerMs: number): Route {
  let freeAt = 0
  return (message, direction) => {
    if (direction === 'request') return latencyMs
    const now = cluster.host(1).clock.now()
    freeAt = Math.max(freeAt, now) + message.length / charactersPerMs
    return freeAt - now + latencyMs
  }
}

clusterTest('a distant watcher keeps up with large events, even among small ones', async (cluster) => {
  const definitions = { values: map<string>({ history: { maxBytes: 4_000_000 } }) }
  const { values } = (await start(cluster, definitions))(1)
  const { client, network } = await connectTo(cluster, definitions)
  const events = take(client.machines.values.watch(), 300)
  await cluster.sleep(100)
  // The writes amount to more than two fixed windows per round trip.
  network.route = link(cluster, 25, 100_000)
  for (let i = 0; i < 150; i++)
    await Promise.all([values.set('a', large), values.set('b', 'small'), cluster.sleep(8)])
  expect(await events).toHaveLength(300)
})

clusterTest('small events keep to the fixed window, even directly after large ones', async (cluster) => {
  const { values } = (await start(cluster, machines))(1)
  const { client, network } = await connectTo(cluster, machines)
  const { position } = await values.list()
  for (let i = 0; i < 40; i++) await values.set('a', large)
  const small = Array.from({ length: 1000 }, (_, i) => ({ key: `small/${i}`, value: 'y'.repeat(500) }))
  for (let i = 0; i < 2; i++) await values.update(small)

  const counts = { sent: 0, received: 0, mostInFlight: 0 }
  network.route = (message) => {
    counts.sent += message.split('small/').length - 1
    counts.mostInFlight = Math.max(counts.mostInFlight, counts.sent - counts.received)
    return 5
  }
  for await (const { event } of client.machines.values.watch({ after: position }))
    if (event.key !== 'a' && ++counts.received === 2000) break
  expect(counts.sent).toBe(2000)
  expect(counts.mostInFlight * 500).toBeLessThan(eventWindow)
})

clusterTest('a backlog of events delays a call on a slow link by about one window', async (cluster) => {
  const on = await start(cluster, machines)
  const { client, network, clock } = await connectTo(cluster, machines)
  const { position } = await on(1).values.list()
  for (let i = 0; i < 60; i++) await on(1).values.set('a', large)
  network.route = link(cluster, 1, 1000)
  const events = take(client.machines.values.watch({ after: position }), 60)
  for (let i = 0; i < 12; i++) {
    const calledAt = clock.now()
    await client.machines.values.get('b')
    expect(clock.now() - calledAt).toBeLessThan(500)
  }
  await events
})

clusterTest('a window that has grown shrinks again when the link becomes slow', async (cluster) => {
  const { values } = (await start(cluster, machines))(1)
  const { client, network, clock } = await connectTo(cluster, machines)
  const { position } = await values.list()
  for (let i = 0; i < 400; i++) await values.set('a', 'x'.repeat(30_000))
  network.route = link(cluster, 5, 100_000)
  const stream = client.machines.values.watch({ after: position })
  for (let i = 0; i < 200; i++) await stream.next()

  network.route = link(cluster, 5, 1000)
  for (let i = 0; i < 130; i++) await stream.next()
  const calledAt = clock.now()
  await client.machines.values.get('b')
  expect(clock.now() - calledAt).toBeLessThan(500)
})

clusterTest('a slow watcher with a backlog is not sent its events many times', async (cluster) => {
  const on = await start(cluster, machines)
  const { client, network } = await connectTo(cluster, machines)
  const { position } = await on(1).values.list()
  for (let i = 0; i < 60; i++) await on(1).values.set('a', large)
  let length = 0
  network.route = (message) => {
    length += message.length
    return 1
  }
  const stream = client.machines.values.watch({ after: position })
  for (let i = 0; i < 60; i++) await Promise.all([stream.next(), cluster.sleep(20)])
  expect(length / (60 * large.length)).toBeLessThan(2.5)
})

clusterTest('a watcher misses no event if its member fails before the request arrives', async (cluster) => {
  const on = await start(cluster, machines)
  const { client, network } = await connectTo(cluster, machines)
  client.machines.values.watch({ key: 'other' })
  await cluster.sleep(100)
  network.route = (message) => (message.includes('"type":"watch"') ? 10_000 : 1)
  const first = client.machines.values.watch().next()
  await cluster.sleep(100)
  await on(1).values.set('a', '1')
  await cluster.sleep(600)
  cluster.crash(2)
  network.route = () => 1
  await on(1).values.set('b', '2')
  expect((await first).value).toMatchObject({ event: { key: 'a' } })
})

clusterTest('the default history outlasts a failover at 4,000 events per second', async (cluster) => {
  const on = await start(cluster, machines)
  const { values } = (await connectTo(cluster, machines)).machines
  const event = values.watch({ key: 'a' }).next()
  await values.set('b', '')
  cluster.crash(2)
  for (let i = 0; i < 12; i++) {
    await on(1).values.update(Array.from({ length: 1000 }, (_, key) => ({ key: String(key), value: '' })))
    await cluster.sleep(250)
  }
  await on(1).values.set('a', '1')
  expect((await event).value).toMatchObject({ event: { key: 'a' } })
})
