import { InvariantError, UsageError } from 'quorate-raft'
import { CommandRejectedError, OutcomeUnknownError, RefusedError } from 'quorate-raft/cluster'
import { defineMachine, locks, map, scheduler } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { describe, expect, test, vi } from 'vitest'
import { z } from 'zod'
import { TimeReserve } from '../../src/client/time-reserve.ts'
import { accessOf, start, take } from '../machines/cluster.ts'
import { clusterTest } from '../support/node-cluster.ts'
import { connectTo, loseNextResult } from './cluster.ts'

const counter = defineMachine({
  state: () => ({ total: 0 }),
  commands: {
    add({ state }, amount: number) {
      if (amount < 0) throw new CommandRejectedError('negative', { details: { amount: BigInt(amount) } })
      return (state.total += amount)
    },
    echo: (_, text: string) => text,
  },
  queries: {
    total: ({ state }) => state.total,
    large: (_, length: number) => 'x'.repeat(length),
    broken() {
      throw new TypeError('the query is broken')
    },
  },
  schemas: { add: [z.number()], echo: [z.string().transform((text) => `${text}!`)] },
})
const machines = {
  counter,
  values: map<number>({ history: { maxBytes: 12500 } }),
  locks: locks(),
  jobs: scheduler(),
}

const failure = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error)

describe('the calls of a client', () => {
  clusterTest('return the results and the errors of a member', async (cluster) => {
    await start(cluster, machines)
    const { counter: remote, values } = (await connectTo(cluster, machines)).machines
    expect([await remote.add(2), await remote.total(), await values.get('a')]).toEqual([2, 2, undefined])
    const rejection = await failure(remote.add(-1))
    expect(rejection).toBeInstanceOf(CommandRejectedError)
    expect(rejection).toMatchObject({ reason: 'negative', details: { amount: -1n } })
    await expect(remote.broken()).rejects.toMatchObject({
      code: 'ERR_HANDLER_FAILED',
      message: expect.stringContaining('is broken') as unknown,
    })
    await expect(remote.large(2 ** 24)).rejects.toThrow(/Cannot send the result/)
    await expect(remote.echo('x'.repeat(2 ** 21))).rejects.toThrow(/The encoded call has/)
    await expect(remote.add((() => {}) as never)).rejects.toThrow(/argument 1 is invalid/)
    await expect(remote.with({ consistency: 'x' as never }).total()).rejects.toMatchObject({
      code: 'ERR_INVALID_OPTION',
      option: 'consistency',
    })
    const keyed = remote.with({ idempotencyKey: 'once' })
    expect([await keyed.add(1), await keyed.add(1)]).toEqual([3, 3])
    await expect(keyed.add(2)).rejects.toMatchObject({ reason: 'idempotency-key-reused', applied: 'no' })
  })

  clusterTest('are validated by the member, once', async (cluster) => {
    await start(cluster, machines)
    const lax = defineMachine({
      state: () => ({}),
      commands: { add: (_, amount: unknown) => amount, total() {}, added() {} },
    })
    const remote = (await connectTo(cluster, { counter: lax, other: lax })).machines
    await expect(remote.counter.add('1')).rejects.toThrow(/counter.add, because argument 1 is invalid/)
    await expect(remote.counter.total()).rejects.toBeInstanceOf(UsageError)
    for (const call of [remote.other.total, remote.counter.added])
      await expect(call()).rejects.toMatchObject({
        reason: 'unknown-command',
        applied: 'no',
        fix: expect.stringMatching(/^Check the names.*rollout/) as string,
      })
    expect(await (await connectTo(cluster, machines)).machines.counter.echo('a')).toBe('a!')
  })

  clusterTest('are not sent with an invalid option', async (cluster) => {
    await start(cluster, machines)
    const { client, network } = await connectTo(cluster, machines)
    network.route = () => 'cut'
    for (const options of [
      { idempotencyKey: 'k'.repeat(5000) },
      { idempotencyKey: ['k'] },
      { priority: 1n },
    ]) {
      const error = await failure(client.machines.counter.with(options as never).add(1))
      expect(error).toMatchObject({ code: 'ERR_INVALID_OPTION', option: Object.keys(options)[0] })
      expect(String(error)).not.toContain('kkk')
    }
  })

  clusterTest("fail with the method and the application's stack, like those of a member", async (cluster) => {
    const on = await start(cluster, machines)
    async function handleRequest(call: () => Promise<unknown>): Promise<void> {
      await call()
    }
    for (const { counter: one } of [on(2), (await connectTo(cluster, machines)).machines])
      for (const [call, expected] of [
        [() => one.broken(), { name: 'HandlerError', method: 'broken' }],
        [() => one.add(-1), { name: 'CommandRejectedError', method: 'add' }],
        [() => one.add('1' as never), { name: 'UsageError', issues: [{ path: [] }] }],
        [() => one.with({ signal: AbortSignal.abort() }).total(), { name: 'RefusedError', method: 'total' }],
        [() => one.watch({ after: 'x' }).next(), { name: 'PositionError', method: 'watch' }],
      ] as const) {
        const error = (await failure(handleRequest(call))) as Error
        expect(error).toMatchObject({ machine: 'counter', ...expected })
        expect(error.stack).toMatch(new RegExp(`^${expected.name}: .*handleRequest`, 's'))
      }
    expect(cluster.host(2).warnings.join()).toContain('The query counter.broken threw')
  })

  clusterTest('apply a command once if its response is lost', async (cluster) => {
    const on = await start(cluster, machines)
    const { client, network } = await connectTo(cluster, machines)
    loseNextResult(network)
    expect(await client.machines.counter.add(1)).toBe(1)
    expect(client.member).not.toBe('n2')
    expect(await on(1).counter.total()).toBe(1)
  })

  clusterTest('apply each of a burst once, although members crash meanwhile', async (cluster) => {
    const on = await start(cluster, machines)
    const { client } = await connectTo(cluster, machines, [1, 2, 3])
    const { add } = client.machines.counter.with({ timeoutMs: 60_000 })
    const calls = Array.from({ length: 3000 }, () => add(1))
    await calls[700]
    cluster.crash(1)
    expect(new Set(await Promise.all(calls)).size).toBe(3000)
    expect(await on(2).counter.total()).toBe(3000)
  })

  clusterTest('are refused only if no attempt can have been applied', async (cluster) => {
    const on = await start(cluster, machines)
    const { client, network, reach } = await connectTo(cluster, machines)
    const { add } = client.machines.counter
    loseNextResult(network, () => (reach.ids = []))
    expect(await failure(add(1))).toBeInstanceOf(OutcomeUnknownError)
    const refusal = await failure(add(1))
    expect(refusal).toBeInstanceOf(RefusedError)
    expect(refusal).toMatchObject({
      reason: 'timeout',
      message: expect.stringContaining('refuses connections') as unknown,
    })
    reach.ids = [3]
    expect([await add(1), await on(1).counter.total()]).toEqual([2, 2])
  })

  clusterTest('have an unknown outcome if another member refuses the retry', async (cluster) => {
    await start(cluster, machines)
    const { client, network } = await connectTo(cluster, machines)
    loseNextResult(network, () => {
      for (const id of [1, 3])
        accessOf(cluster, id).node.propose = () =>
          Promise.reject(new RefusedError('version-not-active', 'Too early'))
    })
    expect(await failure(client.machines.counter.add(1))).toBeInstanceOf(OutcomeUnknownError)
  })

  clusterTest('continue in a new session if the cluster has evicted theirs', async (cluster) => {
    await start(cluster, machines)
    const { client, network } = await connectTo(cluster, machines)
    let session = 0
    network.route = (message) => {
      session = Number(/"session":(\d+)/.exec(message)?.[1] ?? session)
      return 1
    }
    const { add } = client.machines.counter
    await add(1)
    await cluster.node(1).sessions.close(session)
    await expect(add(1)).rejects.toMatchObject({ reason: 'session-expired' })
    expect(await add(1)).toBe(2)
    await cluster.node(1).sessions.close(session)
    await cluster.sleep(61_000)
    expect(await add(1)).toBe(3)
  })

  clusterTest(
    'are refused beyond the limit of the queue, except those with high priority',
    async (cluster) => {
      await start(cluster, machines)
      const { client, network } = await connectTo(cluster, machines)
      const { counter: remote } = client.machines
      network.route = () => 100
      const controller = new AbortController()
      const { echo } = remote.with({ signal: controller.signal })
      const flood = Array.from({ length: 140 }, () => failure(echo('x'.repeat(500_000))))
      expect(await flood.at(-1)).toMatchObject({ reason: 'overloaded' })
      expect(await remote.with({ priority: 'high', timeoutMs: 1000 }).add(1)).toBe(1)
      controller.abort()
      expect(await flood[100]).toMatchObject({ reason: 'aborted' })
      expect(await remote.add(1)).toBe(2)
      expect([client.member, cluster.host(2).warnings]).toEqual(['n2', []])
    },
  )
})

describe('a client', () => {
  clusterTest('leaves a member that is cut off, and reads its own writes on the next', async (cluster) => {
    await start(cluster, machines)
    const { client, reach } = await connectTo(cluster, machines, [2, 1])
    cluster.partition([2], [1, 3])
    expect(await client.machines.counter.add(1)).toBe(1)
    expect(client.member).toBe('n1')

    cluster.network.heal()
    await cluster.node(2).barrier()
    cluster.filter = ({ type, to }) => type !== 'MsgApp' || to !== 3
    await client.machines.counter.add(1)
    reach.ids = [3]
    await cluster.stop(1)
    await cluster.until(() => client.member === null)
    const total = client.machines.counter.with({ consistency: 'local' }).total()
    await cluster.sleep(3000)
    cluster.filter = () => true
    expect(await total).toBe(2)
  })

  clusterTest('reads nothing older on a lagging member than it has read before', async (cluster) => {
    const on = await start(cluster, machines)
    const { client, reach } = await connectTo(cluster, machines, [2])
    const { total } = client.machines.counter.with({ consistency: 'local' })
    await on(3).counter.add(1)
    cluster.filter = ({ type, to }) => type !== 'MsgApp' || to !== 3
    await on(2).counter.add(1)
    expect(await total()).toBe(2)
    reach.ids = [3]
    cluster.crash(2)
    await cluster.until(() => client.member === null)
    const next = total()
    await cluster.sleep(2000)
    cluster.filter = () => true
    expect([await next, client.member]).toEqual([2, 'n3'])
  })

  clusterTest(
    'stops, with its calls, watchers and jobs, if another cluster has replaced its own',
    async (cluster) => {
      await start(cluster, machines)
      const { client, warnings } = await connectTo(cluster, machines, [2])
      const { values, jobs, counter: remote } = client.machines
      const copy = values.follow()
      await copy.next()
      const lock = await client.machines.locks.acquire('a')
      let run: AbortSignal | undefined
      jobs.schedule('long', { everyMs: 100 }, ({ signal }) => new Promise(() => void (run = signal)))
      await cluster.until(() => run !== undefined)
      const pending = [
        client.stopped,
        copy.next(),
        values.watch().next(),
        client.machines.locks.acquire('a'),
      ].map(failure)
      const status = cluster.node(1).status()
      await cluster.restart(2)
      cluster.node(2).status = () => ({ ...status, clusterId: 'other' })
      const refusal = { reason: 'cluster-replaced' }
      for (const error of await Promise.all(pending)) expect(error).toMatchObject(refusal)
      for (const signal of [lock.signal, run]) expect(signal?.reason).toMatchObject({ cause: refusal })
      await client.close()
      await expect(remote.add(1)).rejects.toMatchObject(refusal)
      expect(client.health()).toBe('stopped')
      expect(warnings).toContainEqual(expect.stringContaining('has stopped: n2 belongs to the cluster other'))
    },
  )

  clusterTest('stops if an assertion fails while it handles a response', async (cluster) => {
    await start(cluster, machines)
    const { client, warnings } = await connectTo(cluster, machines)
    const remote = client.machines.counter
    await remote.add(1)
    const cause = new InvariantError('a property of the client')
    const record = vi.spyOn(TimeReserve.prototype, 'record').mockImplementationOnce(() => {
      throw cause
    })
    const [command, query] = await Promise.allSettled([remote.add(1), remote.total()])
    record.mockRestore()

    expect(command).toMatchObject({ reason: { applied: 'unknown' } })
    expect(query).toMatchObject({ reason: { reason: 'stopped' } })
    await expect(client.stopped).rejects.toMatchObject({ reason: 'stopped', cause })
    expect(warnings).toEqual([expect.stringContaining('Invariant violated: a property of the client')])
  })

  clusterTest('ends its pending calls at once if its cluster is replaced during close()', async (cluster) => {
    await start(cluster, machines)
    const { client } = await connectTo(cluster, machines, [2])
    const status = cluster.node(1).status()
    await cluster.restart(2)
    cluster.node(2).status = () => ({ ...status, clusterId: 'other' })

    const pending = failure(client.machines.counter.total())
    await client.close({ timeoutMs: 60_000 })

    expect(await pending).toMatchObject({ reason: 'cluster-replaced' })
    await expect(client.stopped).rejects.toMatchObject({ reason: 'cluster-replaced' })
  })

  clusterTest('waits for its own cluster if another has taken over one address', async (cluster) => {
    await start(cluster, machines)
    const { client } = await connectTo(cluster, machines, [2, 3])
    const status = cluster.node(1).status()
    cluster.partition([1, 2], [3])
    await cluster.restart(2)
    cluster.node(2).status = () => ({ ...status, clusterId: 'other' })
    await cluster.sleep(15_000)
    expect(client.health()).toBe('connecting')
    cluster.network.heal()
    await cluster.until(() => client.health() === 'ready')
    expect(client.member).toBe('n3')
    await client.close()
    await client.stopped
  })

  for (const fault of ['crashes', 'is cut off'])
    clusterTest(
      `keeps its lock behind a balancer if its member ${fault}, and all else is silent`,
      async (cluster) => {
        await start(cluster, machines)
        const { client, network } = await connectTo(cluster, machines, [1, 2, 3])
        const dial = network.dial.bind(network)
        const choices = ['host-1', 'host-1', 'host-1']
        network.resolve = () => Promise.resolve(['balancer'])
        network.dial = (address, listener) =>
          address === 'balancer'
            ? dial(choices.pop() ?? 'host-2', listener)
            : { queuedBytes: 0, send() {}, close() {} }
        const lock = await client.machines.locks.acquire('a')
        // The least time remains just before a renewal.
        await cluster.sleep(2400)
        if (fault === 'crashes') cluster.crash(1)
        else cluster.partition([1], [2, 3])
        await cluster.sleep(12_000)
        expect([client.member, lock.signal.aborted]).toEqual(['n2', false])
      },
    )

  clusterTest(
    'waits on its connections while there is no quorum, even without a name server',
    async (cluster) => {
      await start(cluster, machines)
      const { client, network } = await connectTo(cluster, machines)
      const dial = vi.spyOn(network, 'dial')
      network.resolve = () => new Promise(() => {})
      cluster.filter = () => false
      await cluster.sleep(30_000)
      cluster.filter = () => true
      await client.machines.counter.add(1)
      expect(dial).toHaveBeenCalledTimes(3)
    },
  )

  clusterTest('cannot connect without a quorum', async (cluster) => {
    await start(cluster, machines)
    for (const id of [1, 3]) cluster.crash(id)
    await expect(connectTo(cluster, machines)).rejects.toThrow(/Cannot connect within 10000 ms: .* no-quorum/)
  })

  test("leaves no connection or call if a machine's `client` function throws", async () => {
    await using cluster = await startTestCluster({ machines, seed: 1 })
    const countClients = (): number => cluster.nodes.reduce((sum, node) => sum + node.metrics().clients, 0)
    const broken = defineMachine({
      state: () => ({}),
      commands: {},
      client() {
        throw new Error('the function is broken')
      },
    })
    let earlierCall: Promise<unknown> | undefined
    const eager = defineMachine({
      state: () => ({}),
      commands: { add() {} },
      client: (remote) => ({ call: (earlierCall = failure(remote.add())) }),
    })
    const connecting = cluster.connect({ machines: { counter: eager, broken } })
    await expect(connecting).rejects.toThrow('the function is broken')
    expect(await earlierCall).toMatchObject({
      message: expect.stringContaining('client is closed') as unknown,
    })
    await cluster.advance(1000)
    expect(countClients()).toBe(0)
  })

  clusterTest('keeps a lock through the crash of its member', async (cluster) => {
    const on = await start(cluster, machines)
    const { client } = await connectTo(cluster, machines, [1, 2, 3])
    const lock = await client.machines.locks.acquire('a')
    cluster.crash(1)
    await cluster.sleep(30_000)
    expect(await on(2).locks.acquire('a', { ifAvailable: true })).toBeNull()
    expect(lock.signal.aborted).toBe(false)
    await lock.release()
    expect(await on(2).locks.acquire('a', { ifAvailable: true })).not.toBeNull()
  })

  clusterTest('shares a lock with a member, and learns at once of its forced release', async (cluster) => {
    const on = await start(cluster, machines)
    const { client } = await connectTo(cluster, machines, [1, 2, 3])
    const { token, signal } = await client.machines.locks.acquire('a', { mode: 'shared' })
    const kept = await on(2).locks.acquire('a', { mode: 'shared' })
    expect((await client.machines.locks.query()).held).toMatchObject([{ token }, { member: 'n2' }])
    await on(3).locks.forceRelease('a', { token })
    await cluster.sleep(100)
    expect([signal.aborted, kept.signal.aborted]).toEqual([true, false])
  })

  clusterTest('follows a map through the crash of its member, until it closes', async (cluster) => {
    const on = await start(cluster, machines)
    const { client } = await connectTo(cluster, machines, [1, 2, 3])
    await on(2).values.set('a', 1)
    const stream = client.machines.values.follow()
    await stream.next()
    cluster.crash(1)
    await cluster.leader([2, 3])
    await on(2).values.set('b', 2)
    expect((await stream.next()).value).toMatchObject({ entries: new Map(Object.entries({ a: 1, b: 2 })) })
    const last = stream.next()
    await client.close()
    expect(await last).toMatchObject({ done: true })
  })

  clusterTest('shares a job with 29 others, for a few commands per run', async (cluster) => {
    await start(cluster, machines)
    let workers: number[] = []
    for (let i = 0; i < 30; i++)
      (await connectTo(cluster, machines)).machines.jobs.schedule('a', { everyMs: 1000 }, () =>
        workers.push(i),
      )
    await cluster.sleep(1000)
    const revision = await cluster.node(1).barrier()
    workers = []
    await cluster.until(() => workers.length === 10)
    expect((await cluster.node(1).barrier()) - revision).toBeLessThan(35)
    expect(new Set(workers).size).toBeGreaterThan(5)
  })

  clusterTest("runs jobs by the cluster's time, whatever its own clock shows", async (cluster) => {
    await start(cluster, machines)
    const { client, clock } = await connectTo(cluster, machines)
    clock.wallOffsetMs = 86_400_000
    await cluster.sleep(1100 - (cluster.time.now % 1000))
    const delays: number[] = []
    client.machines.jobs.schedule('tick', { everyMs: 1000 }, ({ slot }) => {
      delays.push(cluster.node(1).time().timestamp - slot)
    })
    await cluster.sleep(5500)
    expect(delays.filter((delay) => delay >= 0 && delay < 300)).toHaveLength(5)
  })

  clusterTest(
    'finishes its commands, gives up its locks and ends its watchers when it closes',
    async (cluster) => {
      const on = await start(cluster, machines)
      const { client } = await connectTo(cluster, machines)
      const { counter: remote, values, locks: remoteLocks } = client.machines
      const lock = await remoteLocks.acquire('a')
      lock.signal.addEventListener('abort', () => void failure(lock.release()))
      const [next, added] = [values.watch().next(), remote.add(1)]
      await client.close()
      expect([await next, await added, client.member]).toEqual([{ done: true, value: undefined }, 1, null])
      expect(await on(1).locks.acquire('a', { ifAvailable: true })).not.toBeNull()
      await expect(remote.add(1)).rejects.toMatchObject({ code: 'ERR_REFUSED', reason: 'stopped' })
      expect(await values.watch().next()).toMatchObject({ done: true })
    },
  )
})

describe('a watcher of a client', () => {
  clusterTest('misses and repeats no event when its member crashes', async (cluster) => {
    const on = await start(cluster, machines)
    const { values } = (await connectTo(cluster, machines)).machines
    const events = take(values.watch({ prefix: 'a' }), 20)
    await values.set('b', 0)
    for (let i = 0; i < 20; i++) {
      await on(1).values.update([`a${i}`, 'b'].map((key) => ({ key, value: i })))
      if (i === 7) cluster.crash(2)
    }
    expect((await events).map(({ event }) => event.value)).toEqual([...Array(20).keys()])
  })

  clusterTest('does not expire because of the events of other keys', async (cluster) => {
    const on = await start(cluster, machines)
    const { values } = (await connectTo(cluster, machines)).machines
    await values.set('b', 0)
    const changes = values.watch({ key: 'a' })
    for (let i = 0; i < 200; i++) await values.set('b', i)
    await cluster.sleep(1500)
    cluster.crash(2)
    await on(1).values.set('a', 1)
    expect((await changes.next()).value).toMatchObject({ event: { key: 'a' } })
  })

  clusterTest('with failIfStale outlasts a failover, but not the loss of the quorum', async (cluster) => {
    const on = await start(cluster, machines)
    const { values } = (await connectTo(cluster, machines, [1, 2, 3])).machines
    const [strict, patient] = [values.watch({ failIfStale: true }), values.follow()]
    await patient.next()
    const first = strict.next()
    cluster.crash(1)
    await on(2).values.set('a', 1)
    expect((await first).value).toMatchObject({ event: { key: 'a' } })
    cluster.crash(2)
    await expect(strict.next()).rejects.toMatchObject({ code: 'ERR_REFUSED', reason: 'stale' })
    await cluster.start(1)
    await values.set('b', 2)
    expect((await take(patient, 2)).map(({ change }) => change?.key)).toEqual(['a', 'b'])
  })
})
