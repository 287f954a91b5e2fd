/** Modes, queries, forced releases and the order of requests. Leases are tested in shared/leases.test.ts. */

import { type HeldLock, type Lock, type LockMode, locks, type LocksClient } from 'quorate-raft/machines'
import { describe, expect, vi } from 'vitest'
import { RefusedError } from '../../../../src/common/api/errors.ts'
import { outcomeOf, range } from '../../../cluster/helpers.ts'
import type { NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest, type StartCallers } from '../../callers.ts'
import { accessOf, aborted } from '../../cluster.ts'

/** `on` returns the locks of the processes 1 to 3. Process 3 is `caller`, which has the test's kind. */
async function startLocks(start: StartCallers) {
  const [caller, second, first] = await start({ locks: locks() })
  const on = (id: number): LocksClient => [first, second, caller][id - 1]!.machines.locks
  // A client's first command takes longer, because the client opens a session.
  for (const id of [1, 2, 3]) await on(id).request('other', () => {})
  return { on, caller, second }
}

type Process = Awaited<ReturnType<typeof startLocks>>['caller']

/**
 * Queues a request for each word, such as `2s` for a shared one of process 2. Its place in the result is
 * filled when it is granted.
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

describe('exclusive locks', () => {
  callerTest('are granted in order, at once, with increasing tokens, and renewed', async (cluster, start) => {
    const { on } = await startLocks(start)
    const held = await on(1).acquire('a')
    const granted: [number, number][] = []
    const requests = []
    for (const id of [3, 2, 1]) {
      requests.push(on(id).request('a', ({ token }) => granted.push([id, token])))
      await cluster.sleep(50)
    }
    const controller = new AbortController()
    const cancelled = on(2).request('a', { signal: controller.signal }, () => {})
    await cluster.sleep(21_000)
    controller.abort('gave up')
    await expect(cancelled).rejects.toBe('gave up')
    expect(await on(2).request('a', { ifAvailable: true }, (lock) => lock)).toBeNull()
    expect(await on(2).query()).toMatchObject({ held: [{ token: held.token }], pending: { length: 3 } })
    const releasedAt = cluster.time.now
    await held.release()
    await expect(held.release()).rejects.toThrow('twice')
    await Promise.all(requests)
    expect(cluster.time.now - releasedAt).toBeLessThan(300)
    expect(granted.map(([id]) => id)).toEqual([3, 2, 1])
    expect(granted.every(([, token], i) => token > (granted[i - 1]?.[1] ?? held.token))).toBe(true)
    await expect(on(1).request('a', () => Promise.reject(new Error('failed')))).rejects.toThrow('failed')
    expect(await on(2).query()).toEqual({ held: [], pending: [] })
  })

  callerTest('with ifAvailable, call the callback only if the lock is free', async (_, start) => {
    const { on } = await startLocks(start)
    const work = vi.fn<() => string>(() => 'done')

    const held = await on(1).acquire('a')
    expect(await on(3).request('a', { ifAvailable: true }, work)).toBeNull()
    expect(work).not.toHaveBeenCalled()

    await held.release()
    expect(await on(3).request('a', { ifAvailable: true }, work)).toBe('done')
  })

  for (const ifAvailable of [false, true])
    callerTest(
      `a request fails if every grant is too late, with ifAvailable: ${ifAvailable}`,
      async (cluster, start) => {
        const { on } = await startLocks(start)
        for (const id of [1, 2, 3]) cluster.host(id).diskLatencyMs = 60
        await expect(on(2).acquire('x', { ttlMs: 100, ifAvailable })).rejects.toThrow('raise `ttlMs`')
        await (await on(3).acquire('x')).release()
      },
    )

  callerTest('an isolated holder is aborted before the lock passes on', async (cluster, start) => {
    const { on, caller } = await startLocks(start)
    let first: Lock | undefined
    const lost = on(3)
      .request('a', (lock) => aborted((first = lock)))
      .catch((error: unknown) => error)
    await cluster.sleep(3000)
    caller.isolate()
    expect(await on(2).request('a', () => first?.signal.aborted)).toBe(true)
    expect(await lost).toMatchObject({ code: 'ERR_LOCK_LOST' })
  })
})

describe('shared locks', () => {
  callerTest('are held together, and never overtake an exclusive request', async (cluster, start) => {
    const { on } = await startLocks(start)
    const { held, holders } = await queue(cluster, on, '1s 2s 3x 1s 2s 1x')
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

  callerTest('join the holders when the exclusive request before them gives up', async (cluster, start) => {
    const { on } = await startLocks(start)
    const { holders, controllers } = await queue(cluster, on, '1s 2x 3s 1s 2x 3s')
    controllers[1]?.abort()
    expect(await holders()).toEqual([0, 2, 3])
  })

  callerTest(
    'are all granted before a renewal, although a release notifies only some',
    async (cluster, start) => {
      const { on } = await startLocks(start)
      const blocker = await on(1).acquire('a')
      let count = 0
      for (const i of range(130))
        void on(1 + (i % 3))
          .acquire('a', { mode: 'shared', ttlMs: 400_000 })
          .then(() => count++)
      await cluster.sleep(1000)
      await blocker.release()
      await cluster.until(() => count === 130, 10_000)
    },
  )

  callerTest('keep their places if a renewal grants a later reader first', async (cluster, start) => {
    const { on } = await startLocks(start)
    const blocker = await on(1).acquire('a')
    const order: LockMode[] = []
    // With different leases, some reader renews just after the release.
    const readers = range(40).map((i) =>
      on(3).request('a', { mode: 'shared', ttlMs: 600 + 4 * i }, ({ mode }) => order.push(mode)),
    )
    await cluster.sleep(100)
    const writer = on(2).request('a', ({ mode }) => order.push(mode))
    await cluster.sleep(900)
    await Promise.all([blocker.release(), writer, ...readers])
    expect(order.indexOf('exclusive')).toBe(40)
  })

  callerTest('have separate leases', async (cluster, start) => {
    const { on, caller } = await startLocks(start)
    const { held, holders } = await queue(cluster, on, '3s 2s 1x')
    caller.isolate()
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
    callerTest(`with ifAvailable behind ${requests}, grant [${available.join()}]`, async (cluster, start) => {
      const { on } = await startLocks(start)
      await queue(cluster, on, requests)
      const modes = (['exclusive', 'shared'] as const).map((mode) =>
        on(3).request('a', { mode, ifAvailable: true }, (lock) => lock.mode),
      )
      expect((await Promise.all(modes)).filter((mode) => mode !== null)).toEqual(available)
    })
})

callerTest('the signal of a request has no effect once the lock is granted', async (cluster, start) => {
  const { on } = await startLocks(start)
  const { holders, controllers } = await queue(cluster, on, '1x 2x')
  controllers[0]?.abort()
  expect(await holders()).toEqual([0])
})

callerTest(
  'a waiting request that is cut off for longer than its lease loses its place',
  async (cluster, start) => {
    const { on, caller } = await startLocks(start)
    const { held, holders } = await queue(cluster, on, '1x 3x 2x')
    caller.isolate()
    await cluster.sleep(21_000)
    caller.heal()
    await cluster.sleep(3000)
    await held[0]?.release()
    expect(await holders()).toEqual([2])
    await held[2]?.release()
    expect(await holders()).toEqual([1])
  },
)

describe('query', () => {
  callerTest('returns the holders and the waiters, with their members and ages', async (cluster, start) => {
    const { on, caller, second } = await startLocks(start)
    const { held } = await queue(cluster, on, '1x 2s 3x')
    await cluster.sleep(20_000)
    await held[0]?.release()
    const other = await on(1).acquire('a"1')
    await cluster.sleep(5000)
    const about = (ms: number): unknown => expect.toSatisfy((ageMs: number) => Math.abs(ageMs - ms) < 200)
    const expected = {
      held: [{ name: 'a', mode: 'shared', member: second.name, token: held[1]?.token, ageMs: about(5000) }],
      pending: [{ name: 'a', mode: 'exclusive', member: caller.name, token: null, ageMs: about(25_000) }],
    }
    expect(await on(3).query('a')).toMatchObject(expected)
    expect((await on(3).query()).held).toMatchObject([{ name: 'a' }, { name: 'a"1', token: other.token }])
    expect(await on(3).query('')).toEqual({ held: [], pending: [] })
  })
})

describe('a forced release', () => {
  callerTest(
    'aborts all holders at once, and grants the next request a higher token',
    async (cluster, start) => {
      const { on } = await startLocks(start)
      const { held, holders } = await queue(cluster, on, '1s 2s 3x 1x')
      expect(await on(3).forceRelease('a')).toBe(2)
      expect(await holders()).toEqual([2])
      expect(held[2]?.token).toBeGreaterThan(held[1]?.token as number)
      await expect(held[0]?.release()).rejects.toThrow('it was released by force')
      expect(await holders()).toEqual([2])
      expect(await on(3).forceRelease('free')).toBe(0)
    },
  )

  callerTest('with a token affects only that holder, even if it is repeated', async (cluster, start) => {
    const { on } = await startLocks(start)
    const { held, holders } = await queue(cluster, on, '1s 2s 3x')
    const force = (i: number) => on(1).forceRelease('a', { token: held[i]!.token })
    expect([await force(1), await holders()]).toEqual([1, [0]])
    expect([await force(0), await holders()]).toEqual([1, [2]])
    expect([await force(0), await holders()]).toEqual([0, [2]])
  })

  for (const isAlive of [false, true])
    callerTest(
      `of a free lock removes a first waiter that is ${isAlive ? 'cut off' : 'dead'}`,
      async (cluster, start) => {
        const { on, second } = await startLocks(start)
        const holder = await on(3).acquire('a')
        const waiter = on(2).acquire('a', { ttlMs: 600_000 })
        await cluster.sleep(100)
        if (isAlive) second.isolate()
        else second.crash()
        const { held, holders } = await queue(cluster, on, '1x')
        await holder.release()

        expect([await on(3).forceRelease('a', { token: holder.token }), await holders()]).toEqual([0, []])
        expect([await on(3).forceRelease('a'), await holders()]).toEqual([1, [0]])
        if (!isAlive) return

        second.heal()
        await held[0]?.release()
        expect(await Promise.race([waiter, cluster.sleep(5000)])).toMatchObject({ name: 'a' })
      },
    )

  callerTest(
    'needs no contact with the holder, which cannot renew the lock afterwards',
    async (cluster, start) => {
      const { on, caller, second } = await startLocks(start)
      const lost = on(3).request('a', { ttlMs: 60_000 }, aborted)
      await cluster.sleep(100)
      caller.isolate()
      await cluster.sleep(3000)
      await on(1).forceRelease('a')
      const next = await on(2).acquire('a', { ifAvailable: true })
      caller.heal()
      await expect(lost).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' })
      expect((await on(1).query()).held).toMatchObject([{ member: second.name, token: next?.token }])
    },
  )
})

describe('the requests of one process', () => {
  /**
   * Each disturbs the order in which the requests of process 3 reach the queue. `call` makes the requests.
   */
  const disturbances: Record<
    string,
    (cluster: NodeCluster, caller: Process, call: () => void) => Promise<void>
  > = {
    'nothing happens': (cluster, _, call) => cluster.sleep(0).then(call),
    async 'some are refused at first'(cluster, caller, call) {
      refuse(cluster, caller, (count) => count < 12 && count % 3 === 0)
      call()
      await cluster.sleep(0)
    },
    async 'their leases expire during a partition'(cluster, caller, call) {
      call()
      await cluster.sleep(100)
      caller.isolate()
      await cluster.sleep(12_000)
      refuse(cluster, caller, (count) => count % 2 === 0 && count < 30)
      await cluster.sleep(6000)
      caller.heal()
    },
  }

  /** Refuses some claims of `caller`, whichever member proposes them. */
  function refuse(cluster: NodeCluster, caller: Process, isRefused: (count: number) => boolean): void {
    let count = 0
    for (const id of cluster.ids) {
      const { node } = accessOf(cluster, id)
      const propose = node.propose.bind(node)
      node.propose = (call, ...rest) => {
        if (!JSON.stringify(call).includes(`"${caller.name}"`)) return propose(call, ...rest)
        const position = count++
        return isRefused(position)
          ? Promise.reject(new RefusedError('overloaded', 'Refused'))
          : propose(call, ...rest)
      }
    }
  }

  for (const [cause, disturb] of Object.entries(disturbances))
    for (const modes of ['exclusive', 'shared shared exclusive'])
      callerTest(
        `in the modes ${modes} are granted in the order of the calls if ${cause}`,
        async (cluster, start) => {
          const { on, caller } = await startLocks(start)
          const blocker = await on(1).acquire('a')
          const list = modes.split(' ') as LockMode[]
          const order: number[] = []
          await disturb(cluster, caller, () => {
            for (const i of range(12))
              void on(3).request('a', { mode: list[i % list.length] }, () => order.push(i))
          })
          await cluster.sleep(3000)
          await blocker.release()
          await cluster.until(() => order.length === 12)
          // Only shared requests without an exclusive request between them may change places.
          const exclusive = range(12).filter((i) => list[i % list.length] === 'exclusive')
          for (const i of exclusive)
            expect(new Set(order.slice(0, order.indexOf(i)))).toEqual(new Set(range(i)))
        },
      )

  callerTest(
    'with ifAvailable yield to an earlier one that has not reached the queue',
    async (cluster, start) => {
      const { on, caller } = await startLocks(start)
      refuse(cluster, caller, (count) => count === 0)
      const [first, second] = await Promise.all([
        on(3).acquire('a'),
        on(3).acquire('a', { ifAvailable: true }),
      ])
      expect([first.signal.aborted, second]).toEqual([false, null])
    },
  )

  callerTest('are all granted if they are shared, with or without ifAvailable', async (_, start) => {
    const { on } = await startLocks(start)
    const requests = [false, true, true].map((ifAvailable) =>
      on(3).acquire('a', { mode: 'shared', ifAvailable }),
    )
    expect(await Promise.all(requests)).not.toContain(null)
  })

  callerTest(
    'can give up while they wait for an earlier one, or follow one that gives up',
    async (cluster, start) => {
      const { on, caller } = await startLocks(start)
      const controllers = [new AbortController(), new AbortController()]
      // While the first request waits to be sent again, the second is granted and gives the lock back. The
      // leases differ, so the first request cannot use that grant.
      refuse(cluster, caller, (count) => count === 0)
      const requests = [...controllers, null].map((controller, i) =>
        on(3)
          .request('a', { signal: controller?.signal, ttlMs: 10_000 + i }, () => 'granted')
          .catch((error: unknown) => error),
      )
      await cluster.sleep(50)
      controllers[1]?.abort('second')
      expect(await requests[1]).toBe('second')
      controllers[0]?.abort('first')
      expect(await Promise.all(requests)).toEqual(['first', 'second', 'granted'])
    },
  )

  for (const abortedCall of [0, 1])
    callerTest(
      `keep their own signals after they have exchanged claims, if call ${abortedCall} is aborted`,
      async (cluster, start) => {
        const { on, caller } = await startLocks(start)
        const controllers = [new AbortController(), new AbortController()]
        refuse(cluster, caller, (count) => count === 0)
        const [first, second] = controllers.map(({ signal }) => on(3).acquire('a', { signal }))
        const outcome = second!.then((lock) => lock.release().then(() => 'granted')).catch(String)
        const held = await first!

        controllers[abortedCall]?.abort('gave up')
        await cluster.sleep(1000)
        expect(held.signal.aborted).toBe(false)
        await held.release()
        expect(await outcome).toBe(abortedCall === 0 ? 'granted' : 'gave up')
        expect(await on(1).query()).toEqual({ held: [], pending: [] })
      },
    )

  callerTest(
    'receive increasing tokens if a grant arrives after its forced release',
    async (cluster, start) => {
      const { on, caller } = await startLocks(start)
      const { node } = accessOf(cluster, caller.host)
      const propose = node.propose.bind(node)
      vi.spyOn(node, 'propose').mockImplementationOnce(async (...call) => {
        const grant = await propose(...call)
        await on(1).forceRelease('a')
        await cluster.sleep(500)
        return grant
      })

      const tokens: number[] = []
      await Promise.all(range(2).map(() => on(3).request('a', ({ token }) => tokens.push(token))))
      expect(tokens[1]).toBeGreaterThan(tokens[0]!)
    },
  )

  for (const delayMs of [70, 1000])
    callerTest(
      `all reject promptly at a stop, ${delayMs} ms after one has overtaken`,
      async (cluster, start) => {
        const { on, caller } = await startLocks(start)
        refuse(cluster, caller, (count) => count === 0)
        const request = (i: number) => outcomeOf(on(3).request('a', { ttlMs: 10_000 + i }, aborted))
        const outcomes = range(20).map(request)
        await cluster.sleep(delayMs)
        outcomes.push(...range(20).map(request))

        const stoppedAt = cluster.time.now
        void caller.stop()
        expect(await Promise.all(outcomes.slice(1))).toEqual(range(39).map(() => 'stopped'))
        expect(cluster.time.now - stoppedAt).toBeLessThan(250)
      },
    )

  callerTest('stay in the queue of the cluster after one has overtaken', async (cluster, start) => {
    const { on, caller } = await startLocks(start)
    refuse(cluster, caller, (count) => count === 0)
    const modes = range(20).map((i): LockMode => (i % 2 === 0 ? 'exclusive' : 'shared'))
    for (const mode of modes) void on(3).acquire('a', { mode })
    await cluster.sleep(1000)

    const { held, pending } = await on(1).query('a')
    expect([...held, ...pending].map(({ mode }) => mode)).toEqual(modes)
  })
})

callerTest('bad input is refused before anything is proposed', async (cluster, start) => {
  const client = (await startLocks(start)).on(3)
  const { lastIndex } = cluster.node(1).status()
  const options = [
    client.acquire('a', { mode: 'read' as never }),
    client.acquire('a', { steal: true } as never),
    client.forceRelease('a', { token: 0 }),
    client.forceRelease('a', { token: undefined as never }),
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
