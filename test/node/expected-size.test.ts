import { expect, test } from 'vitest'
import { clusterTest, ListMachine, type NodeOptions, TestCluster } from '../support/driver-cluster.ts'
import { hostTest } from '../support/host-cluster.ts'

const placement = { join: ['app'], expectedSize: 3 }

function start(cluster: TestCluster, host: number, options: NodeOptions = {}) {
  return cluster.start(host, { name: `n${host}`, ...placement, ...options })
}

const addressesOf = (hosts: readonly number[]): string[] => hosts.map((host) => `host-${host}`)

function publish(cluster: TestCluster, hosts: readonly number[]): void {
  cluster.resolve = (name) => Promise.resolve(name === 'app' ? addressesOf(hosts) : [name])
}

function clusterIds(cluster: TestCluster): unknown[] {
  return [...new Set(cluster.ids.flatMap((host) => cluster.node(host).status().clusterId ?? []))]
}

function phaseOf(cluster: TestCluster, host: number): string | undefined {
  return /"phase":"(\w+)"/.exec(Buffer.from(cluster.host(host).storage.metadata() ?? []).toString())?.[1]
}

async function expectOneCluster(cluster: TestCluster): Promise<void> {
  await cluster.until(() => cluster.ids.every((host) => cluster.node(host).health() === 'ready'))
  expect(clusterIds(cluster)).toHaveLength(1)
}

clusterTest('identical replicas bootstrap, and later ones join', async (cluster) => {
  // Node 2 has two addresses.
  publish(cluster, [1, 2, 2, 3])
  for (const host of [1, 2, 3]) await start(cluster, host)
  await cluster.node(1).propose('a')
  publish(cluster, [2, 3, 4, 9])
  await start(cluster, 4)
  cluster.wipe(1)
  await start(cluster, 1)
  await cluster.restart(2, { name: 'n2', ...placement })
  await expectOneCluster(cluster)
  expect(await cluster.converged()).toEqual(['a'])
})

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)

test.each([
  [4, 0],
  [20, 0],
  [10, 15],
  [10, 70],
  [10, 130],
])('%i replicas that appear %i ms apart form one cluster with three voters', (count, intervalMs) =>
  new TestCluster(count + intervalMs).run(async (cluster) => {
    const starts = []
    for (const host of upTo(count)) {
      publish(cluster, upTo(intervalMs === 0 ? count : host))
      starts.push(start(cluster, host))
      await cluster.sleep(intervalMs)
    }
    await Promise.all(starts)
    await expectOneCluster(cluster)
    await cluster.node(1).barrier()
    const members = cluster.node(1).members()
    expect([members.length, members.filter(({ role }) => role === 'voter').length]).toEqual([count, 3])
  }),
)

clusterTest(
  'twelve replicas form a cluster on a machine that needs seconds for their polls',
  async (cluster) => {
    // Each request costs a TLS handshake on the shared CPU, even if its sender has stopped waiting.
    let idleAt = 0
    cluster.discover = async (send) => {
      idleAt = Math.max(idleAt, cluster.time.now) + 60
      await cluster.sleep(idleAt - cluster.time.now)
      return send()
    }
    publish(cluster, upTo(12))
    await Promise.all(upTo(12).map((host) => start(cluster, host)))
    const isReady = (host: number): boolean => cluster.node(host).health() === 'ready'
    await cluster.until(() => cluster.ids.every(isReady), 120_000)
    expect(clusterIds(cluster)).toHaveLength(1)
  },
)

clusterTest(
  'sets that overlap only in a node that is not an initial member form one cluster',
  async (cluster) => {
    let queries = 0
    cluster.resolve = async (name, from) => {
      if (name !== 'app') return [name]
      // The first set sees that node 4 agrees with it while that node waits for its second answer.
      if (from === 4 && ++queries === 2) await cluster.sleep(300)
      return addressesOf(from < 4 || (from === 4 && queries === 1) ? [1, 2, 3, 4] : [4, 5, 6, 7])
    }
    cluster.intercept = () => Promise.reject(new Error('lost'))
    for (const host of [1, 2, 3, 5, 6, 7]) await start(cluster, host)
    // Node 4 draws the highest id.
    await start(cluster, 4, { random: () => 0.999_999 })
    await cluster.sleep(1500)
    expect(clusterIds(cluster)).toHaveLength(1)
  },
)

test('one cluster forms if any of five replicas disappears at any point of the agreement', async () => {
  for (let delayMs = 0; delayMs < 200; delayMs += 10)
    await new TestCluster(delayMs + 1).run(async (cluster) => {
      publish(cluster, upTo(5))
      for (const host of upTo(5)) await start(cluster, host)
      await cluster.sleep(delayMs)
      cluster.crash(5)
      publish(cluster, upTo(4))
      await expectOneCluster(cluster)
    })
})

clusterTest('a node that is waiting joins a cluster that appears', async (cluster) => {
  await start(cluster, 2)
  await (await cluster.start(1, { name: 'n1' })).propose('a')
  publish(cluster, [1, 2])
  expect(await cluster.converged()).toEqual(['a'])
})

const machine = () => Object.assign(new ListMachine(), { items: [1] })
for (const [title, listed, started, third, reason] of [
  ['too few nodes', [1, 2], [1, 2], {}, 'found 2 at app: n1, n2'],
  ['an address that does not respond', [1, 2, 3, 4], [1, 2, 3], {}, 'No node is reachable at host-4'],
  ['a name that omits this node', [2, 3], [1, 2, 3], {}, 'this node is not among the addresses'],
  ['another expected size', [1, 2, 3], [1, 2, 3], { expectedSize: 5 }, 'n3 does not see the same nodes'],
  ['a duplicate name', [1, 2, 3], [1, 2, 3], { name: 'n2' }, 'another node has the name'],
  ['another initial state', [1, 2, 3], [1, 2, 3], { machine }, 'the initial state of node n3'],
] as const)
  clusterTest(`the nodes wait, and say why: ${title}`, async (cluster) => {
    publish(cluster, listed)
    for (const host of started) await start(cluster, host, host === 3 ? third : {})
    await expect(cluster.node(1).propose('a', { timeoutMs: 2000 })).rejects.toThrow(reason)
    expect(cluster.host(1).warnings).toContainEqual(expect.stringContaining(reason))
    expect(clusterIds(cluster)).toEqual([])
  })

clusterTest('nodes that have seen a running cluster never bootstrap another', async (cluster) => {
  publish(cluster, [1, 2, 3])
  for (const host of [1, 2, 3]) await start(cluster, host)
  await expectOneCluster(cluster)
  for (const host of [1, 2]) cluster.wipe(host)
  await cluster.sleep(1000)
  await expect(start(cluster, 1, { joinTimeoutMs: 500 })).rejects.toMatchObject({ reason: 'timeout' })
  cluster.wipe(3)
  start(cluster, 1).catch(() => {})
  for (const host of [2, 3]) await start(cluster, host)
  await expect(cluster.node(2).propose('a')).rejects.toThrow(
    'host-1 has held data, has seen a running cluster',
  )
})

clusterTest(
  'a node that has agreed on two sets in turn becomes part of only one cluster',
  async (cluster) => {
    let queries = 0
    cluster.resolve = async (name, from) => {
      if (name !== 'app') return [name]
      // Nodes 1 and 2 see that node 3 agrees with them while it waits for its second answer.
      if (from === 3 && ++queries === 2) await cluster.sleep(300)
      return addressesOf(from < 3 || (from === 3 && queries === 1) ? [1, 2, 3] : [3, 4, 5])
    }
    cluster.intercept = () => Promise.reject(new Error('lost'))
    for (const host of [1, 2, 4, 5, 3]) await start(cluster, host)
    await cluster.sleep(1500)
    expect(clusterIds(cluster)).toHaveLength(1)
    cluster.intercept = (_, send) => send()
    await expectOneCluster(cluster)
  },
)

test.each(['replaced', 'restarted', 'drawn into another set'])(
  'one cluster forms if a node is %s at any point of the agreement',
  async (event) => {
    const phases = new Set<string | undefined>()
    for (let delayMs = 0; delayMs < 240; delayMs += 24)
      await new TestCluster(delayMs + 1).run(async (cluster) => {
        publish(cluster, [1, 2, 3])
        for (const host of [1, 2, 3]) await start(cluster, host)
        await cluster.sleep(delayMs)
        const phase = phaseOf(cluster, 3)
        phases.add(phase)
        if (event === 'replaced') {
          cluster.crash(3)
          publish(cluster, [1, 2, 4])
          await start(cluster, 4)
        } else if (event === 'restarted') await cluster.restart(3, { name: 'n3', ...placement })
        else {
          cluster.crash(3)
          for (const a of [1, 2]) for (const b of [3, 4, 5]) cluster.network.cut(`host-${b}`, `host-${a}`)
          cluster.resolve = (name, from) =>
            Promise.resolve(name === 'app' ? addressesOf(from < 3 ? [1, 2, 3] : [3, 4, 5]) : [name])
          const starts = Promise.all([3, 4, 5].map((host) => start(cluster, host)))
          await cluster.sleep(1500)
          expect(clusterIds(cluster).length).toBeLessThanOrEqual(1)
          cluster.network.heal()
          await starts
        }
        await expectOneCluster(cluster)
      })
    expect(phases).toEqual(new Set([undefined, 'voted', 'prepared']))
  },
  60_000,
)

hostTest('hosts bootstrap by expected size', async (cluster) => {
  cluster.options = { members: undefined, ...placement }
  cluster.network.setRecords('app', ['a', 'b', 'c'])
  const [a] = await cluster.bootstrap(['g'])
  await (await a.group('g')).propose('x')
  expect(a.hosts().map(({ role }) => role)).toEqual(['voter', 'voter', 'voter'])
})
