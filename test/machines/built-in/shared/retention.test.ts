/** A process can repeat each long-lived operation of the built-in machines without its memory growing. */

import { locks, type MachineClients, map, scheduler } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { connectTo } from '../../../client/cluster.ts'
import { countRetained } from '../../../support/gc.ts'
import { NodeCluster } from '../../../support/node-cluster.ts'
import { start } from '../../cluster.ts'

const definitions = { values: map<number>(), locks: locks(), jobs: scheduler() }

/** Returns the objects of one round. `signal` outlives all rounds, as that of a process does. */
type Operation = (machines: MachineClients<typeof definitions>, signal: AbortSignal) => Promise<object[]>

async function readOnce(stream: AsyncIterableIterator<unknown>): Promise<object[]> {
  const { value } = (await stream.next()) as { value: unknown }
  await stream.return?.()
  return [stream, Object(value) as object]
}

const operations: Record<string, Operation> = {
  'register again': async ({ values }) => [(await values.register('changing', 1)).signal],
  'register again with another lease': async ({ values }) => [
    (await values.register('moving', 1, { ttlMs: 20_000 })).signal,
    (await values.register('moving', 2)).signal,
  ],
  'register concurrently': async ({ values }) => {
    const registrations = await Promise.all([1, 2].map((value) => values.register('contended', value)))
    return registrations.map(({ signal }) => signal)
  },
  unregister: async ({ values }) => {
    await using registration = await values.register('brief', 1)
    return [registration.signal]
  },
  watch: ({ values }, signal) => readOnce(values.watch({ after: '0', signal })),
  follow: ({ values }, signal) => readOnce(values.follow({ signal })),
  acquire: async (machines, signal) => {
    await using lock = await machines.locks.acquire('semaphore', { limit: 2, signal })
    return [lock.signal]
  },
  request: async (machines, signal) => {
    const callback = (lock: { readonly signal: AbortSignal }): AbortSignal => lock.signal
    const signals = await Promise.all([1, 2].map(() => machines.locks.request('lock', { signal }, callback)))
    return [callback, ...signals]
  },
  'abort a request': async (machines) => {
    const controller = new AbortController()
    const request = machines.locks.acquire('held', { signal: controller.signal })
    await machines.locks.query('held')
    controller.abort()
    // Vitest would keep the reason of `rejects` until the test ends, and on Deno the signal with it.
    expect(await request.catch((reason: unknown) => reason === controller.signal.reason)).toBe(true)
    return [controller.signal]
  },
  election: async (machines, signal) => {
    const ended = new AbortController()
    const election = machines.locks.election('election', { signal: ended.signal })
    const callback = (): void => ended.abort()
    await election.run(callback)
    return [ended.signal, callback, ...(await readOnce(election.observe({ signal })))]
  },
  schedule: async ({ jobs }) => {
    const { promise, resolve } = Promise.withResolvers<AbortSignal>()
    const job = ({ signal }: { readonly signal: AbortSignal }): void => resolve(signal)
    const cancel = jobs.schedule('job', { everyMs: 200 }, job)
    const signal = await promise
    cancel()
    return [job, signal]
  },
}

test.for(['follower', 'client'] as const)(
  'nothing of an earlier round stays reachable (%s)',
  async (kind) => {
    const cluster = new NodeCluster()
    const { signal } = new AbortController()
    const refs = new Map<string, WeakRef<object>[]>()
    const inUse: object[] = [cluster, signal]

    await cluster.run(async () => {
      const on = await start(cluster, definitions)
      // The client starts on the leader. The error of a move has a stack trace, which could keep one round.
      const machines = kind === 'client' ? (await connectTo(cluster, definitions, [1])).machines : on(2)
      // These keep the lease, the watcher and the queue that the operations share.
      inUse.push(machines, await machines.locks.acquire('held'), await machines.values.register('held', 1))
      inUse.push(await machines.locks.acquire('semaphore', { limit: 2 }))
      for (const [name, operation] of Object.entries(operations)) {
        // An application may keep its first round, and so may V8, through a getter in a hidden class.
        inUse.push(await operation(machines, signal))
        const objects: object[] = []
        for (let round = 0; round < 3; round++) objects.push(...(await operation(machines, signal)))
        refs.set(
          name,
          objects.map((object) => new WeakRef(object)),
        )
        inUse.push(await operation(machines, signal))
      }
      await cluster.sleep(15_000)
    })

    await countRetained([...refs.values()].flat())
    const leaking = [...refs].filter(([, some]) => some.some((ref) => ref.deref() !== undefined))
    expect(leaking.map(([name]) => name)).toEqual([])
    // The last use of `inUse` follows the collection, which must not free the processes themselves.
    expect(inUse).toContain(cluster)
  },
)
