import { describe, expect, test, vi } from 'vitest'
import { outcomeOf } from '../node/helpers.ts'
import type { TestNode } from '../support/driver-cluster.ts'
import { HostCluster, hostTest } from '../support/host-cluster.ts'

/** Loses the batch, request or response at `position` among those from now on. Returns a description once it is lost. */
function loseOne(cluster: HostCluster, position: number, isReported: boolean): () => string | null {
  let [count, lost] = [0, null as string | null]
  const lose = (): Promise<never> =>
    isReported ? Promise.reject(new Error('connection reset')) : new Promise(() => {})
  for (const [name, { transport }] of cluster.machines) {
    const passes = (what: string, bytes: Uint8Array): boolean => {
      if (count++ !== position) return true
      lost = `${what} ${position} of ${name}: ${/"type":"(\w+)"/.exec(Buffer.from(bytes).toString())?.[1]}`
      return false
    }
    const [request, notify] = [transport.request.bind(transport), transport.notify.bind(transport)]
    transport.notify = (to, bytes) => void (passes('notification', bytes) && notify(to, bytes))
    transport.request = async (to, bytes, signal) => {
      if (!passes('request', bytes)) return lose()
      const response = await request(to, bytes, signal)
      return passes('response to request', bytes) ? response : lose()
    }
  }
  return () => lost
}

const calls: Record<string, (follower: TestNode) => Promise<unknown>> = {
  'a proposal': (follower) => follower.propose('a'),
  'a read': (follower) => follower.read(null),
}

describe.each([
  ['silent', 3],
  ['reported', 3],
  ['silent', 2],
  ['reported', 2],
])('a %s loss between %i running hosts', (kind, running) => {
  test.each(Object.entries(calls))(
    'delays %s in a quiesced group by at most four heartbeat intervals',
    async (name, call) => {
      const delays: { lost: string | null; ms: number }[] = []
      const run = async (cluster: HostCluster): Promise<void> => {
        await cluster.bootstrap(['g'])
        const leader = cluster.leader('g')
        const [follower, spare] = cluster.replicas('g').filter((node) => node !== leader)
        if (running === 2) {
          const host = cluster.hosts.find((one) => one.replicas().some(({ node }) => node === spare))
          cluster.crash(host!.name)
          await cluster.sleep(4000)
        }
        const lost = loseOne(cluster, delays.length, kind === 'reported')
        const startedAt = cluster.time.now
        expect([await outcomeOf(call(follower!)), lost()]).toEqual(['ok', lost()])
        delays.push({ lost: lost(), ms: cluster.time.now - startedAt })
        await cluster.sleep(500)
        expect(await follower!.read(null)).toEqual(name === 'a read' ? [] : ['a'])
      }
      // The last run loses nothing.
      while (delays.at(-1)?.lost !== null) {
        const cluster = new HostCluster()
        await cluster.time.settle(run(cluster), 600_000)
      }
      expect(delays.length).toBeGreaterThan(4)
      expect(delays.filter(({ ms }) => ms > delays.at(-1)!.ms + 400)).toEqual([])
    },
  )
})

test('a reset that takes the link down delays a proposal by at most four heartbeat intervals', async () => {
  const delays: number[] = []
  const run = async (cluster: HostCluster, leadMs: number): Promise<void> => {
    await cluster.bootstrap(['g'])
    const follower = cluster.replicas('g').find((node) => node !== cluster.leader('g'))!
    const { transport } = [...cluster.machines.values()].find(
      ({ host }) => host?.replicas()[0]?.node === follower,
    )!
    await follower.propose('a')
    await follower.propose('b')
    await cluster.sleep(1000 + leadMs)
    const request = transport.request.bind(transport)
    const reset = new Map<string, unknown>()
    // The proposal is lost silently, and the next keepalive to the same host fails.
    transport.request = (to, bytes, signal) => {
      const text = Buffer.from(bytes).toString()
      if (reset.size === 0 && text.includes('"propose"')) {
        reset.set('proposal', to)
        return new Promise(() => {})
      }
      if (reset.size !== 1 || reset.get('proposal') !== to || !text.includes('"batch"'))
        return request(to, bytes, signal)
      reset.set('keepalive', to)
      return Promise.reject(new Error('connection reset'))
    }
    const startedAt = cluster.time.now
    await follower.propose('c')
    delays.push(cluster.time.now - startedAt)
    expect(reset.size).toBe(2)
  }
  for (let leadMs = 0; leadMs < 200; leadMs += 20) {
    const cluster = new HostCluster()
    await cluster.time.settle(run(cluster, leadMs), 600_000)
  }
  expect(delays.filter((ms) => ms > 400)).toEqual([])
})

hostTest('a lost announcement of a commit is repeated within three heartbeat intervals', async (cluster) => {
  await cluster.bootstrap(['g'])
  const leader = cluster.leader('g')!
  const { transport } = [...cluster.machines.values()].find(
    ({ host }) => host?.replicas()[0]?.node === leader,
  )!
  await leader.propose('a')
  const notify = vi.spyOn(transport, 'notify').mockImplementation(() => {})
  await cluster.sleep(10)
  expect(notify).toHaveBeenCalled()
  notify.mockRestore()
  await cluster.sleep(300)
  for (const node of cluster.replicas('g'))
    expect(await node.read(null, { consistency: 'local' })).toEqual(['a'])
})

hostTest('a host hands over its groups although a reset hits the requests of the drain', async (cluster) => {
  await cluster.bootstrap(['g'])
  const leader = cluster.leader('g')!
  const { host, transport } = [...cluster.machines.values()].find(
    (machine) => machine.host?.replicas()[0]?.node === leader,
  )!
  const request = transport.request.bind(transport)
  const reset = new Set<unknown>()
  transport.request = (to, bytes, signal) => {
    if (reset.has(to) || !Buffer.from(bytes).includes('"balance"')) return request(to, bytes, signal)
    reset.add(to)
    return Promise.reject(new Error('connection reset'))
  }
  expect([await host!.drain(), reset.size]).toEqual([[], 2])
})
