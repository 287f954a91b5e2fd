import { defineMachine, locks, map, scheduler } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, onTestFinished, test } from 'vitest'

const times = defineMachine({ state: () => ({}), commands: { now: ({ timestamp }) => timestamp } })

async function start(seed = 1) {
  const machines = { times, values: map<number>(), locks: locks(), jobs: scheduler() }
  const cluster = await startTestCluster({ seed, machines })
  onTestFinished(() => cluster.stop())
  return cluster
}

async function traceOf(seed: number): Promise<unknown[]> {
  const cluster = await start(seed)
  const client = await cluster.connect()
  const trace = []
  for (let round = 0; round < 6; round++) {
    const { name } = await cluster.leader()
    if (round % 2 === 0) cluster.network.isolate(name)
    else await cluster.restartNode(name)
    trace.push(name, await client.machines.times.now(), client.member)
    cluster.network.heal()
    await cluster.advance(15_000)
  }
  trace.push((await cluster.addNode()).id, await client.machines.times.now())
  await cluster.stop()
  return trace
}

test('a seed replays exactly, also beside other clusters', async () => {
  const first = await traceOf(1)
  const [same, other] = await Promise.all([traceOf(1), traceOf(2)])
  expect(same).toEqual(first)
  expect(other).not.toEqual(first)
})

test('advance runs the jobs of a client and expires keys', async () => {
  const cluster = await start()
  const { jobs, values } = (await cluster.connect()).machines
  let runs = 0
  jobs.schedule('report', { everyMs: 60_000 }, () => void runs++)
  await values.set('key', 1, { ttlMs: 290_000 })
  await cluster.advance(280_000)
  expect(await values.get('key')).toBe(1)
  await cluster.advance(30_000)
  expect(await values.get('key')).toBeUndefined()
  expect(runs).toBe(5)
})

test('an isolated client loses its lock before another gets it', async () => {
  const cluster = await start()
  const [first, second] = [await cluster.connect(), await cluster.connect()]
  const lock = await first.machines.locks.acquire('report')
  await cluster.advance(60_000)
  expect(lock.signal.aborted).toBe(false)
  cluster.network.isolate('client-1')
  await second.machines.locks.acquire('report')
  expect(lock.signal.aborted).toBe(true)
})

test('a node keeps the machines of its latest restart', async () => {
  const cluster = await startTestCluster({ seed: 1, size: 1, machines: { times } })
  onTestFinished(() => cluster.stop())
  const machines = { times, values: map<number>() }
  const upgraded = await cluster.restartNode('node-1', { machines })
  await upgraded.machines.values.set('key', 1)
  await cluster.restartNode('node-1')
  const client = await cluster.connect({ machines })
  expect(await client.machines.values.get('key')).toBe(1)
  await cluster.stop()
  expect(client.health()).toBe('stopped')
})

test('a client also works without a seed', async () => {
  // A busy machine can cause elections at any time, so the calls get enough time to outlast them.
  const cluster = await startTestCluster({ machines: { values: map<number>() }, timeoutMs: 60_000 })
  onTestFinished(() => cluster.stop())
  const client = await cluster.connect()
  await client.machines.values.set('key', 1)
  await cluster.stopNode(client.member as string)
  expect(await client.machines.values.get('key')).toBe(1)
})

test('refuses a seed together with another source of randomness', async () => {
  await expect(startTestCluster({ seed: 1, random: Math.random, machines: { times } })).rejects.toThrow(
    'omitted with `seed`',
  )
})

test('a stopped node keeps its lock until the lease expires, and its job does not finish', async () => {
  const cluster = await start()
  const client = (await cluster.connect()).machines
  const { name, machines } = await cluster.leader()
  const { signal } = await machines.locks.acquire('lock')
  await new Promise<void>((onStarted) =>
    machines.jobs.schedule('job', { everyMs: 1000 }, async () => {
      onStarted()
      await cluster.advance(100)
      await machines.values.set('finished', 1)
    }),
  )
  await cluster.stopNode(name)
  expect(signal.aborted).toBe(true)
  await cluster.advance(5000)
  expect((await client.locks.query()).held).toHaveLength(1)
  await cluster.advance(10_000)
  expect((await client.locks.query()).held).toEqual([])
  expect(await client.values.get('finished')).toBeUndefined()
})

test('an added node runs the latest release', async () => {
  const cluster = await start()
  for (const { name } of cluster.nodes) await cluster.restartNode(name, { machines: { renamed: times } })
  expect(Object.keys((await cluster.addNode()).machines)).toEqual(['renamed'])
})
