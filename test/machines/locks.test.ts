/** Modes, queries, forced releases and the order of requests. Leases are tested in built-in.test.ts. */

import { type HeldLock, type LockMode, locks, type LocksClient } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { RefusedError } from '../../src/common/errors.ts'
import { range } from '../node/helpers.ts'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { accessOf, aborted, start } from './cluster.ts'

async function startLocks(cluster: NodeCluster): Promise<(id: number) => LocksClient> {
  const on = await start(cluster, { locks: locks() })
  return (id) => on(id).locks
}

/**
 * Queues a request for each word, such as `2s` for a shared one of node 2. Its place in the result is filled
 * when it is granted.
 */
async function queue(cluster: NodeCluster, on: (id: number) => LocksClient, requests: string) {
  const held: (HeldLock | undefined)[] = []
  const controllers = requests.split(' ').map(() => new AbortController())
  for (const [i, word] of requests.split(' ').entries()) {
    const options = {
      mode: word[1] === 's' ? 'shared' : 'exclusive',
      signal: controllers[i]?.signal,
    } as const
    on(Number(word[0]))
      .acquire('a', options)
      .then((lock) => (held[i] = lock))
      .catch(() => {})
    await cluster.sleep(50)
  }
  /** Returns the indexes of the holders, long before a renewal could have granted a request. */
  const holders = async (): Promise<number[]> => {
    await cluster.sleep(100)
    return held.flatMap((lock, i) => (lock?.signal.aborted === false ? i : []))
  }
  return { held, holders, controllers }
}

describe('shared locks', () => {
  clusterTest('are held together, and never overtake an exclusive request', async (cluster) => {
    const { held, holders } = await queue(cluster, await startLocks(cluster), '1s 2s 3x 1s 2s 1x')
    const steps = []
    for (const i of [1, 0, 2, 3, 4]) {
      steps.push(await holders())
      await held[i]?.release()
    }
    expect([...steps, await holders()]).toEqual([[0, 1], [0], [2], [3, 4], [4], [5]])
    const tokens = held.map((lock) => lock?.token as number)
    expect([...new Set(tokens)].sort((a, b) => a - b)).toEqual(tokens)
    expect(held.slice(1, 3).map((lock) => lock?.mode)).toEqual(['shared', 'exclusive'])
  })

  clusterTest('join the holders when the exclusive request before them gives up', async (cluster) => {
    const { holders, controllers } = await queue(cluster, await startLocks(cluster), '1s 2x 3s 1s 2x 3s')
    controllers[1]?.abort()
    expect(await holders()).toEqual([0, 2, 3])
  })

  clusterTest('are all granted before a renewal, although a release notifies only some', async (cluster) => {
    const on = await startLocks(cluster)
    const blocker = await on(1).acquire('a')
    let count = 0
    for (const i of range(130))
      void on(1 + (i % 3))
        .acquire('a', { mode: 'shared', ttlMs: 400_000 })
        .then(() => count++)
    await cluster.sleep(1000)
    await blocker.release()
    await cluster.until(() => count === 130, 10_000)
  })

  clusterTest('have separate leases', async (cluster) => {
    const { held, holders } = await queue(cluster, await startLocks(cluster), '3s 2s 1x')
    cluster.partition([1, 2], [3])
    await cluster.sleep(15_000)
    expect(await holders()).toEqual([1])
    await held[1]?.release()
    expect(await holders()).toEqual([2])
  })

  for (const [requests, available] of [
    ['1s', ['shared']],
    ['1x', []],
    ['1s 2x', []],
  ] as const)
    clusterTest(`with ifAvailable behind ${requests}, grant [${available.join()}]`, async (cluster) => {
      const on = await startLocks(cluster)
      await queue(cluster, on, requests)
      const modes = (['exclusive', 'shared'] as const).map((mode) =>
        on(3).request('a', { mode, ifAvailable: true }, (lock) => lock?.mode ?? []),
      )
      expect((await Promise.all(modes)).flat()).toEqual(available)
    })
})

clusterTest('the signal of a request has no effect once the lock is granted', async (cluster) => {
  const { holders, controllers } = await queue(cluster, await startLocks(cluster), '1x 2x')
  controllers[0]?.abort()
  expect(await holders()).toEqual([0])
})

clusterTest(
  'a waiting request that is cut off for longer than its lease loses its place',
  async (cluster) => {
    const { held, holders } = await queue(cluster, await startLocks(cluster), '1x 3x 2x')
    cluster.partition([1, 2], [3])
    await cluster.sleep(11_000)
    cluster.network.heal()
    await cluster.sleep(3000)
    await held[0]?.release()
    expect(await holders()).toEqual([2])
    await held[2]?.release()
    expect(await holders()).toEqual([1])
  },
)

describe('query', () => {
  clusterTest('returns the holders and the waiters, with their members and ages', async (cluster) => {
    const on = await startLocks(cluster)
    const { held } = await queue(cluster, on, '1x 2s 3x')
    await cluster.sleep(20_000)
    await held[0]?.release()
    const other = await on(1).acquire('a"1')
    await cluster.sleep(5000)
    const about = (ms: number): unknown => expect.toSatisfy((ageMs: number) => Math.abs(ageMs - ms) < 200)
    const expected = {
      held: [{ name: 'a', mode: 'shared', member: 'n2', token: held[1]?.token, ageMs: about(5000) }],
      pending: [{ name: 'a', mode: 'exclusive', member: 'n3', token: null, ageMs: about(25_000) }],
    }
    expect(await on(3).query('a')).toMatchObject(expected)
    expect((await on(3).query()).held).toMatchObject([{ name: 'a' }, { name: 'a"1', token: other.token }])
    expect(await on(3).query('')).toEqual({ held: [], pending: [] })
  })
})

describe('a forced release', () => {
  clusterTest('aborts all holders at once, and grants the next request a higher token', async (cluster) => {
    const on = await startLocks(cluster)
    const { held, holders } = await queue(cluster, on, '1s 2s 3x 1x')
    expect(await on(3).forceRelease('a')).toBe(2)
    expect(await holders()).toEqual([2])
    expect(held[2]?.token).toBeGreaterThan(held[1]?.token as number)
    await expect(held[0]?.release()).rejects.toThrow('it was released by force')
    expect(await holders()).toEqual([2])
    expect(await on(3).forceRelease('free')).toBe(0)
  })

  clusterTest('with a token affects only that holder, even if it is repeated', async (cluster) => {
    const on = await startLocks(cluster)
    const { held, holders } = await queue(cluster, on, '1s 2s 3x')
    const force = (i: number) => on(1).forceRelease('a', { token: held[i]?.token })
    expect([await force(1), await holders()]).toEqual([1, [0]])
    expect([await force(0), await holders()]).toEqual([1, [2]])
    expect([await force(0), await holders()]).toEqual([0, [2]])
  })

  clusterTest('needs no contact with the holder, which cannot renew the lock afterwards', async (cluster) => {
    const on = await startLocks(cluster)
    const lost = on(3).request('a', { ttlMs: 60_000 }, aborted)
    await cluster.sleep(100)
    cluster.partition([1, 2], [3])
    await on(1).forceRelease('a')
    const next = await on(2).acquire('a', { ifAvailable: true })
    cluster.network.heal()
    await expect(lost).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' })
    expect((await on(1).query()).held).toMatchObject([{ member: 'n2', token: next?.token }])
  })
})

describe("one member's requests", () => {
  /** Each disturbs the order in which the requests of node 3 reach the queue. `call` makes the requests. */
  const disturbances: Record<string, (cluster: NodeCluster, call: () => void) => Promise<void>> = {
    'nothing happens': (cluster, call) => cluster.sleep(0).then(call),
    async 'some are refused at first'(cluster, call) {
      refuse(cluster, (count) => count < 12 && count % 3 === 0)
      call()
      await cluster.sleep(0)
    },
    async 'their leases expire during a partition'(cluster, call) {
      call()
      await cluster.sleep(100)
      cluster.partition([1, 2], [3])
      await cluster.sleep(12_000)
      refuse(cluster, (count) => count % 2 === 0 && count < 30)
      await cluster.sleep(6000)
      cluster.network.heal()
    },
  }

  function refuse(cluster: NodeCluster, isRefused: (count: number) => boolean): void {
    const { node } = accessOf(cluster, 3)
    const propose = node.propose.bind(node)
    let count = 0
    node.propose = (...args) =>
      isRefused(count++) ? Promise.reject(new RefusedError('overloaded', 'Refused')) : propose(...args)
  }

  for (const [cause, disturb] of Object.entries(disturbances))
    for (const modes of ['exclusive', 'shared', 'shared shared exclusive'])
      clusterTest(
        `in the modes ${modes} are granted in the order of the calls if ${cause}`,
        async (cluster) => {
          const on = await startLocks(cluster)
          const blocker = await on(1).acquire('a')
          const order: number[] = []
          await disturb(cluster, () => {
            const list = modes.split(' ') as LockMode[]
            for (const i of range(12))
              void on(3).request('a', { mode: list[i % list.length] }, () => order.push(i))
          })
          await cluster.sleep(3000)
          await blocker.release()
          await cluster.until(() => order.length === 12)
          expect(order).toEqual(range(12))
        },
      )

  clusterTest('with ifAvailable yield to an earlier one that has not reached the queue', async (cluster) => {
    const on = await startLocks(cluster)
    refuse(cluster, (count) => count === 0)
    const [first, second] = await Promise.all([on(3).acquire('a'), on(3).acquire('a', { ifAvailable: true })])
    expect([first.signal.aborted, second]).toEqual([false, null])
  })

  clusterTest('are all granted if they are shared, with or without ifAvailable', async (cluster) => {
    const on = await startLocks(cluster)
    const requests = [false, true, true].map((ifAvailable) =>
      on(3).acquire('a', { mode: 'shared', ifAvailable }),
    )
    expect(await Promise.all(requests)).not.toContain(null)
  })

  clusterTest(
    'can give up while they wait for an earlier one, or follow one that gives up',
    async (cluster) => {
      const on = await startLocks(cluster)
      const controllers = [new AbortController(), new AbortController()]
      // While the first request waits to be sent again, the others are granted and give the lock back.
      refuse(cluster, (count) => count === 0)
      const requests = [...controllers, null].map((controller) =>
        on(3)
          .request('a', { signal: controller?.signal }, () => 'granted')
          .catch((error: unknown) => error),
      )
      await cluster.sleep(50)
      controllers[1]?.abort('second')
      expect(await requests[1]).toBe('second')
      controllers[0]?.abort('first')
      expect(await Promise.all(requests)).toEqual(['first', 'second', 'granted'])
    },
  )
})

clusterTest('bad input is refused before anything is proposed', async (cluster) => {
  const client = (await startLocks(cluster))(1)
  const { lastIndex } = cluster.node(1).status()
  const options = [
    client.acquire('a', { mode: 'read' as never }),
    client.acquire('a', { steal: true } as never),
    client.forceRelease('a', { token: 0 }),
    client.forceRelease('a', 5 as never),
  ]
  const args = [
    client.acquire(1 as never),
    client.forceRelease(undefined as never),
    client.query({} as never),
  ]
  const errors = await Promise.all([...options, ...args].map((call) => call.catch((error: unknown) => error)))
  expect(errors).toMatchObject([
    ...options.map(() => ({ code: 'ERR_INVALID_OPTION' })),
    ...args.map(() => ({ code: 'ERR_INVALID_ARGUMENT' })),
  ])
  await cluster.sleep(200)
  expect(cluster.node(1).status().lastIndex).toBe(lastIndex)
})
