import type { RefusedError } from 'quorate'
import { combineMachines, locks, type MachineNode } from 'quorate/machines'
import { describe, expect, onTestFinished, vi } from 'vitest'
import { payloadsSize } from '../../src/core/entry-size.ts'
import type { HostInternals } from '../../src/host/limits.ts'
import { withInternals } from '../../src/node/api/internals.ts'
import { Applier } from '../../src/node/state/applier.ts'
import { ListMachine, type TestNode } from '../support/driver-cluster.ts'
import { groupNames, type HostCluster, hostTest, type TestHost } from '../support/host-cluster.ts'

const limits = (lowered: HostInternals['limits']): object => withInternals({ limits: { ...lowered } })
const nodesOf = (host: TestHost): TestNode[] => host.replicas().map(({ node }) => node as TestNode)

/** Returns a function that counts the heartbeats that a host sends from now on. */
function countHeartbeats(host: TestHost): () => number {
  const types: string[] = []
  for (const node of nodesOf(host)) node.on('messageSent', ({ message }) => void types.push(message.type))
  return () => types.filter((type) => type === 'MsgHeartbeat').length
}

/** Starts three hosts, of which a leads all groups. The others accept no transfer of leadership. */
async function bootstrap(cluster: HostCluster, groups: number): Promise<[TestHost, TestHost, TestHost]> {
  const hosts = await cluster.bootstrap(groupNames(groups))
  await Promise.all([hosts[1].drain(), hosts[2].drain()])
  await cluster.quiesced()
  return hosts
}

/** Makes the writes of a host's groups wait until `end` is called. */
function stallDisk(cluster: HostCluster, name: string) {
  const { storage } = cluster.machine(name)
  const stall = { bytes: 0, end: (): void => {} }
  const ended = new Promise<void>((resolve) => (stall.end = resolve))
  for (const log of storage.logs().flatMap((id) => (id.includes('@') ? [storage.log(id)] : []))) {
    const write = log.write.bind(log)
    log.write = (batch) => {
      stall.bytes += payloadsSize(batch.entries)
      return ended.then(() => write(batch))
    }
  }
  return stall
}

describe('a host under load', () => {
  hostTest('a busy group sends no heartbeats, and its batches need no responses', async (cluster) => {
    const [a] = await bootstrap(cluster, 1)
    const heartbeats = countHeartbeats(a)
    const request = vi.spyOn(cluster.machine('a').transport, 'request')
    for (let i = 0; i < 200; i++) await nodesOf(a)[0]?.propose('x')
    expect(heartbeats()).toBe(0)
    expect(request.mock.calls.length).toBeLessThan(20)
  })

  hostTest('the status shows a host as overloaded if one of its groups is', async (cluster) => {
    cluster.options = { maxPendingBytes: 4000 }
    const [a, b] = await bootstrap(cluster, 1)
    await Promise.allSettled(Array.from({ length: 100 }, () => nodesOf(a)[0]!.propose('x')))
    await cluster.sleep(1500)
    expect(b.clusterStatus().members.filter(({ isOverloaded }) => isOverloaded)).toMatchObject([
      { name: 'a' },
    ])
  })

  hostTest('empty appends do not accumulate behind a full window', async (cluster) => {
    cluster.options = limits({ linkWindowBytes: 500 })
    const [a] = await bootstrap(cluster, 4)
    // The window admits one message per round trip, which is less than one per heartbeat.
    cluster.latencyMs = 200
    const write = async (node: TestNode): Promise<void> => {
      for (let i = 0; i < 5; i++) await node.propose('x', { timeoutMs: 8000 })
    }
    await Promise.all(nodesOf(a).map(write))
    await cluster.quiesced()
  })

  hostTest('few groups wake at a time, and stuck ones let the others pass', async (cluster) => {
    const stuck = () => Object.assign(new ListMachine(), { apply: () => new Promise(() => {}) })
    cluster.options = {
      ...limits({ maxWakingReplicas: 2 }),
      stateMachine: (group) => (group === 'g0' || group === 'g1' ? stuck() : new ListMachine()),
    }
    const [a] = await bootstrap(cluster, 6)
    const outcomes = nodesOf(a).map((node, i) =>
      node.propose('x', { timeoutMs: i === 2 ? 200 : 2000 }).then(
        () => 'yes',
        (error: unknown) => (error as RefusedError).applied,
      ),
    )
    await cluster.sleep(100)
    expect(a.metrics().quiesced).toBe(4)
    expect(await Promise.all(outcomes)).toEqual(['unknown', 'unknown', 'no', 'yes', 'yes', 'yes'])
  })

  hostTest('a request that would time out before its group wakes is refused early', async (cluster) => {
    cluster.options = limits({ maxWakingReplicas: 1 })
    const [a] = await bootstrap(cluster, 16)
    const [late, ...nodes] = nodesOf(a) as [TestNode, ...TestNode[]]
    cluster.latencyMs = 100
    const writes = Promise.all(nodes.map((node) => node.propose('x')))
    await cluster.sleep(1500)
    // A peer's read resumes the replica, but its own requests still have to wait.
    await cluster.replicas('g0')[1]?.read(null)
    await expect(late.propose('x', { timeoutMs: 600 })).rejects.toMatchObject({ reason: 'overloaded' })
    await writes
  })

  for (const role of ['leader', 'follower', 'follower of a crashed leader'])
    hostTest(`a ${role} keeps a lock while many groups wait to be resumed`, async (cluster) => {
      const machines = { locks: locks() }
      cluster.options = {
        ...limits({ maxWakingReplicas: 1 }),
        stateMachine: (group) =>
          group === 'g0'
            ? combineMachines(machines)
            : Object.assign(new ListMachine(), { apply: () => new Promise(() => {}) }),
      }
      const [a, b] = await bootstrap(cluster, 10)
      const [node, ...others] = nodesOf(role === 'leader' ? a : b) as [TestNode, ...TestNode[]]
      const table = (node as MachineNode<typeof machines>).machines.locks
      const lock = await table.acquire('x', { ttlMs: 4000 })
      // Each of these groups keeps the only place for half an election timeout.
      for (const other of others) other.propose('x', { timeoutMs: 60_000 }).catch(() => {})
      if (role.includes('crashed')) cluster.crash('a')
      await cluster.sleep(4000)
      expect(lock.signal.aborted).toBe(false)
    })

  hostTest('high priority wakes few groups at a time, each only for those commands', async (cluster) => {
    const apply = (command: unknown) => (command === 'hang' ? new Promise(() => {}) : null)
    cluster.options = {
      ...limits({ maxWakingReplicas: 1 }),
      stateMachine: () => Object.assign(new ListMachine(), { apply }),
    }
    const [a] = await bootstrap(cluster, 3)
    const nodes = nodesOf(a)
    for (const [i, node] of nodes.entries())
      node.propose(i === 0 ? 'x' : 'hang', { priority: 'high' }).catch(() => {})
    await cluster.sleep(1)
    nodes[0]?.propose('hang').catch(() => {})
    await cluster.sleep(100)
    expect(nodes.map((node) => node.status().isQuiesced)).toEqual([false, false, true])
  })

  for (const [name, role] of [
    ['c', 'follower'],
    ['a', 'leader'],
  ] as const)
    hostTest(`the unwritten entries of all ${role}s on a stalled disk share one limit`, async (cluster) => {
      cluster.options = limits({ maxUnwrittenBytes: 50_000 })
      const [, b] = await bootstrap(cluster, 6)
      const stall = stallDisk(cluster, name)
      const writes = nodesOf(b).map(async (node, i) => {
        await cluster.sleep(20 * i)
        return node.propose('x'.repeat(20_000)).then(
          () => 1,
          (error: unknown) => ((error as RefusedError).reason === 'overloaded' ? 0 : NaN),
        )
      })
      await cluster.sleep(1500)
      expect(stall.bytes).toBeLessThan(70_000)
      stall.end()
      const counts = await Promise.all(writes)
      await cluster.quiesced()
      for (const [i, node] of nodesOf(cluster.machine(name).host as TestHost).entries())
        expect(await node.read(null, { consistency: 'local' })).toHaveLength(counts[i] as number)
    })

  hostTest(
    'the unapplied entries of stalled groups share one limit, and others continue',
    async (cluster) => {
      cluster.options = limits({ maxUnappliedBytes: 50_000, maxSharedEntryBytes: 1 })
      const [a, , c] = await bootstrap(cluster, 6)
      await c.stop()
      const stuck = () => Object.assign(new ListMachine(), { apply: () => new Promise(() => {}) })
      const restarted = await cluster.start('c', {
        stateMachine: (group) => (group === 'g5' ? new ListMachine() : stuck()),
      })
      const enqueue = vi.spyOn(Applier.prototype, 'enqueue')
      onTestFinished(() => enqueue.mockRestore())
      for (const node of nodesOf(a)) for (let i = 0; i < 20; i++) await node.propose('x'.repeat(5000))
      expect(await (await restarted.group('g5')).read(null)).toHaveLength(20)
      const { calls, contexts } = enqueue.mock
      const held = calls.flatMap(([entries], i) => ((contexts[i] as Applier).hasBacklog ? entries : []))
      expect(payloadsSize(held)).toBeLessThan(50_000 + 5 * 5100)
    },
  )

  hostTest('the heartbeats to a host that is behind in all groups are paced', async (cluster) => {
    cluster.options = limits({ maxProbesPerTick: 1, minResumesPerTick: 1 })
    const [a] = await bootstrap(cluster, 12)
    stallDisk(cluster, 'c')
    await Promise.all(nodesOf(a).map((node) => node.propose('x')))
    await cluster.sleep(700)
    const heartbeats = countHeartbeats(a)
    await cluster.sleep(1000)
    // One group per tick, to two followers.
    expect(heartbeats()).toBeLessThanOrEqual(100)
  })

  hostTest('a host with seconds of work in its groups keeps its links and its leaders', async (cluster) => {
    const [a] = await bootstrap(cluster, 30)
    const { clock } = cluster.machine('a')
    for (const node of nodesOf(a)) node.on('messageSent', () => clock.advance(30))
    await Promise.all(nodesOf(a).map((node) => node.propose('x', { timeoutMs: 60_000 })))
    expect(cluster.machine('b').logs.join()).not.toContain('lost contact')
    expect(a.metrics().leaders).toBe(30)
  })

  hostTest('groups that share a database take turns, and the excess is refused', async (cluster) => {
    const database = (): (() => ListMachine) => {
      let queue = Promise.resolve()
      return () =>
        Object.assign(new ListMachine(), { apply: () => (queue = queue.then(() => cluster.sleep(200))) })
    }
    cluster.options = limits({ minWindow: 8 })
    const [a] = await Promise.all(
      ['a', 'b', 'c'].map((name) => cluster.start(name, { stateMachine: database() })),
    )
    await Promise.all(groupNames(40).map(async (group) => a?.createGroup(group)))
    await cluster.quiesced()
    const nodes = nodesOf(a as TestHost)
    const outcomes: Promise<string>[] = []
    // This is ten times the capacity of 5 per second.
    for (let round = 0; round < 25; round++) {
      for (const node of nodes)
        outcomes.push(
          node.propose('x', { timeoutMs: 5000 }).then(
            () => 'ok',
            (error: unknown) => (error as RefusedError).reason,
          ),
        )
      if (round === 15)
        outcomes.push(Promise.all(nodes.map((node) => node.read(null, { timeoutMs: 4000 }))).then(() => 'ok'))
      await cluster.sleep(800)
    }
    const ends = await Promise.all(outcomes)
    const count = (end: string): number => ends.filter((other) => other === end).length
    expect(count('ok')).toBeGreaterThan(0.8 * 5 * 20)
    expect(count('ok') + count('overloaded')).toBeGreaterThan(0.97 * ends.length)
    expect(a?.metrics().overloadedProposals).toBe(count('overloaded'))
  })

  hostTest('groups whose snapshots hang leave a slot for a requested one', async (cluster) => {
    const hanging = new Set<string>()
    cluster.options = {
      snapshots: { everyEntries: 1, minRatio: 0 },
      stateMachine: (group) =>
        Object.assign(new ListMachine(), {
          snapshot: () => (hanging.has(group) ? new Promise(() => {}) : new Uint8Array([91, 93])),
        }),
    }
    const [a] = await bootstrap(cluster, 9)
    const [healthy, ...others] = nodesOf(a) as [TestNode, ...TestNode[]]
    for (const group of groupNames(9).slice(1)) hanging.add(group)
    await Promise.all(others.map((node) => node.propose('x')))
    await healthy.propose('x')
    await healthy.snapshot({ timeoutMs: 1000 })
  })

  hostTest('keepalives do not keep a leader whose disk hangs', async (cluster) => {
    cluster.options = limits({ handoverTimeouts: 1 })
    const [a, b, c] = await bootstrap(cluster, 1)
    const leader = await a.group('g0')
    stallDisk(cluster, 'a')
    leader.propose('x').catch(() => {})
    // The leader falls silent after 2 s. Unless it tells the followers, they start their timers only once it steps down.
    await cluster.until(() => b.metrics().leaders + c.metrics().leaders === 1, 3800)
  })

  hostTest('a cut-off host ends all leader tasks within two election timeouts', async (cluster) => {
    cluster.options = limits({ minResumesPerTick: 1, maxResumesPerTick: 1 })
    const [a] = await bootstrap(cluster, 20)
    const signals: AbortSignal[] = []
    for (const node of nodesOf(a)) node.whileLeader(({ signal }) => void signals.push(signal))
    await cluster.until(() => signals.length === 20)
    // The requests of this host still get responses.
    for (const name of ['b', 'c']) {
      const { transport } = cluster.machine(name)
      const id = a.hosts().find((host) => host.name === 'a')?.id
      const [request, notify] = [transport.request.bind(transport), transport.notify.bind(transport)]
      transport.request = (to, ...rest) => (to === id ? new Promise(() => {}) : request(to, ...rest))
      transport.notify = (to, bytes) => (to === id ? undefined : notify(to, bytes))
    }
    await cluster.until(() => signals.every(({ aborted }) => aborted), 1500)
  })
})
