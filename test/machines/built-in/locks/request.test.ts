import { getEventListeners } from 'node:events'
import { OutcomeUnknownError, RefusedError } from 'quorate-raft/cluster'
import { LockLostError } from 'quorate-raft/machines'
import { describe, expect, test } from 'vitest'
import { forcedEvent } from '../../../../src/machines/built-in/locks/table.ts'
import { ScriptedLocks } from './scripted-locks.ts'

const refusal = new RefusedError('timeout', 'The command was not sent')
const unknownOutcome = new OutcomeUnknownError('The response was lost')
const stopped = { reason: 'stopped' }

describe('a request that waits', () => {
  test('renews its lease four times per lease, with a high priority after the first claim', async () => {
    const locks = new ScriptedLocks()
    locks.request()
    await locks.run(600)
    expect(locks.commands).toEqual(['0 claim a normal', '260 claim a high', '520 claim a high'])
  })

  test('claims once after each event', async () => {
    const locks = new ScriptedLocks()
    locks.request()
    await locks.run(50)
    locks.emit('a')
    await locks.run(200)
    expect(locks.commands).toEqual(['0 claim a normal', '50 claim a high'])
  })

  test('claims again at once if an event arrives before the response to its claim', async () => {
    const locks = new ScriptedLocks()
    locks.request()
    await locks.run(5)
    locks.emit('a')
    await locks.run(200)
    expect(locks.commands).toEqual(['0 claim a normal', '10 claim a high'])
  })

  test('repeats a refused claim with the normal priority, and counts the lease from the repetition', async () => {
    const locks = new ScriptedLocks()
    locks.onClaim = (earlier) => (earlier === 0 ? locks.respond<number>(refusal, 600) : locks.respond(7))
    const request = locks.request()
    await locks.run(1000)
    expect(request).toMatchObject({ outcome: { token: 7 }, endedAt: 710 })
    expect(locks.commands).toEqual(['0 claim a normal', '700 claim a normal', '950 renew a high'])
  })
})

describe('a request that does not wait', () => {
  test('returns the lock if the lock is free', async () => {
    expect(await new ScriptedLocks().hold({ wait: false })).toMatchObject({ token: 7 })
  })

  test('returns null if the lock is taken, and leaves no listener', async () => {
    const locks = new ScriptedLocks()
    const request = locks.request({ wait: false })
    await locks.run(1000)
    expect(request).toEqual({ outcome: null, endedAt: 10 })
    expect([locks.commands, locks.listenerCount]).toEqual([['0 claim a normal'], 0])
  })

  test.each([
    { cause: 'a refusal', error: refusal, releases: [] },
    { cause: 'an unknown outcome', error: unknownOutcome, releases: ['10 release a normal'] },
  ])('fails at once after $cause, and releases only what may be queued', async ({ error, releases }) => {
    const locks = new ScriptedLocks()
    locks.onClaim = () => locks.respond<number>(error)
    const request = locks.request({ wait: false })
    await locks.run(1000)
    expect(request).toEqual({ outcome: error, endedAt: 10 })
    expect([locks.commands.slice(1), locks.listenerCount]).toEqual([releases, 0])
  })
})

describe('a grant that takes half of the lease to arrive', () => {
  test('is claimed again', async () => {
    const locks = new ScriptedLocks()
    locks.onClaim = (earlier) => locks.respond(7, earlier === 0 ? 500 : 499)
    const request = locks.request()
    await locks.run(1000)
    expect(request).toMatchObject({ outcome: { token: 7 }, endedAt: 999 })
  })

  test('ends the request the tenth time', async () => {
    const locks = new ScriptedLocks()
    locks.onClaim = () => locks.respond(7, 600)
    const request = locks.request()
    await locks.run(10_000)
    expect(request).toEqual({ outcome: expect.any(LockLostError) as unknown, endedAt: 6000 })
    expect(locks.commands.at(-1)).toBe('6000 release a high')
  })
})

describe('a holder', () => {
  test.each([
    { when: 'its turn was announced', events: ['a'], renewals: [] },
    { when: 'events were missed', events: [null, 'a'], renewals: ['10 renew a high'] },
    { when: 'a forced release was announced', events: [forcedEvent('a', 7)], renewals: ['10 renew a high'] },
  ])('verifies its grant only if it may be lost: $when before the grant', async ({ events, renewals }) => {
    const locks = new ScriptedLocks()
    const held = locks.hold()
    for (const event of events) locks.emit(event)
    await held
    expect(locks.commands.slice(1)).toEqual(renewals)
  })

  test('verifies its grant if it has missed events', async () => {
    const locks = new ScriptedLocks()
    await locks.hold()
    locks.emit(null)
    await locks.run(10)
    expect(locks.commands).toEqual(['0 claim a normal', '20 renew a high'])
  })

  test('loses the lock at the forced release of its own grant only', async () => {
    const locks = new ScriptedLocks()
    const { signal } = await locks.hold()
    locks.emit('a')
    locks.emit(forcedEvent('a', null))
    expect(signal.aborted).toBe(false)
    locks.emit(forcedEvent('a', 7))
    expect(signal.reason).toBeInstanceOf(LockLostError)
  })

  test('leaves no listener once it has released the lock', async () => {
    const locks = new ScriptedLocks()
    const { signal } = new AbortController()
    const lock = await locks.hold({ signal })
    expect(getEventListeners(signal, 'abort')).toEqual([])
    await Promise.all([lock.release(), locks.run(100)])
    expect(locks.listenerCount).toBe(0)
  })

  test('can dispose of a lost lock after its release has failed', async () => {
    const locks = new ScriptedLocks()
    const lock = await locks.hold()
    locks.emit(forcedEvent('a', 7))
    await expect(lock.release()).rejects.toBeInstanceOf(LockLostError)
    await expect(lock[Symbol.asyncDispose]()).resolves.toBeUndefined()
  })

  test('cannot release the lock again while its first release is pending', async () => {
    const locks = new ScriptedLocks()
    const lock = await locks.hold()
    const [outcomes] = await Promise.all([
      Promise.allSettled([lock.release(), lock.release()]),
      locks.run(100),
    ])
    expect(outcomes).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'ERR_INVALID_ARGUMENT' } }])
    expect(locks.commands).toEqual(['0 claim a normal', '20 release a high'])
  })
})

describe('an aborted request', () => {
  test('sends nothing if its signal was aborted before', async () => {
    const locks = new ScriptedLocks()
    const request = locks.request({ signal: AbortSignal.abort('aborted') })
    await locks.run(1000)
    expect([request, locks.commands]).toEqual([{ outcome: 'aborted', endedAt: 0 }, []])
  })

  test('leaves the queue at once if it is waiting for its turn', async () => {
    const locks = new ScriptedLocks()
    const request = locks.request({ signal: locks.abortAfter(50) })
    await locks.run(1000)
    expect(request).toEqual({ outcome: 'aborted', endedAt: 50 })
    expect([locks.commands, locks.listenerCount]).toEqual([['0 claim a normal', '50 release a high'], 0])
  })

  test('rejects at once, but is released only after its claim has settled', async () => {
    const locks = new ScriptedLocks()
    locks.onClaim = () => locks.respond(7, 200)
    const request = locks.request({ signal: locks.abortAfter(50) })
    await locks.run(1000)
    expect(request).toEqual({ outcome: 'aborted', endedAt: 50 })
    expect(locks.commands).toEqual(['0 claim a normal', '200 release a normal'])
  })

  test.each([
    { first: 'succeeded', outcome: null },
    { first: 'had an unknown outcome', outcome: unknownOutcome },
  ])('is released if its first claim $first, although the later ones were refused', async ({ outcome }) => {
    const locks = new ScriptedLocks()
    locks.onClaim = (earlier) => locks.respond<null>(earlier === 0 ? outcome : refusal)
    locks.request({ signal: locks.abortAfter(600) })
    await locks.run(1000)
    expect(locks.commands.at(-1)).toContain('600 release a')
  })

  test.each([
    { result: 'a grant', outcome: 7 },
    { result: 'a refusal', outcome: refusal },
  ])('rejects with its reason, in whichever microtask after $result it is aborted', async ({ outcome }) => {
    for (let microtasks = 0; microtasks < 12; microtasks++) {
      const locks = new ScriptedLocks()
      const controller = new AbortController()
      const response = locks.respond<number>(outcome)
      locks.onClaim = () => response
      const request = locks.request({ signal: controller.signal, wait: false })

      const abortLater = async (): Promise<boolean> => {
        for (let i = 0; i < microtasks; i++) await Promise.resolve()
        // A request removes its listener when it decides on its outcome.
        const isPending = getEventListeners(controller.signal, 'abort').length > 0
        controller.abort('aborted')
        return isPending
      }
      const [wasPending] = await Promise.all([response.then(abortLater, abortLater), locks.run(100)])
      expect(request.outcome === 'aborted').toBe(wasPending)
    }
  })
})

describe('after an aborted request, whose claim takes 200 ms,', () => {
  async function abortRequest(outcome: number | Error): Promise<ScriptedLocks> {
    const locks = new ScriptedLocks()
    locks.onClaim = (earlier) => (earlier === 0 ? locks.respond<number>(outcome, 200) : locks.respond(8))
    locks.request({ signal: locks.abortAfter(50) })
    await locks.run(60)
    return locks
  }

  test('a request that waits is sent at once', async () => {
    const locks = await abortRequest(7)
    locks.request()
    await locks.run(100)
    expect(locks.commands).toContain('60 claim b normal')
  })

  test('a request that does not wait follows the first attempt to release, even if that fails', async () => {
    const locks = await abortRequest(7)
    locks.onRelease = () => locks.respond(refusal)
    locks.request({ wait: false })
    await locks.run(200)
    expect(locks.commands).toEqual(['0 claim a normal', '200 release a normal', '210 claim b normal'])
  })

  test('a request that does not wait follows the refusal of that claim', async () => {
    const locks = await abortRequest(refusal)
    locks.request({ wait: false })
    await locks.run(200)
    expect(locks.commands).toEqual(['0 claim a normal', '200 claim b normal'])
  })

  test('a request that is aborted before its own claim rejects at once, and sends nothing', async () => {
    const locks = await abortRequest(7)
    const request = locks.request({ wait: false, signal: locks.abortAfter(20) })
    await locks.run(1000)
    expect(request).toEqual({ outcome: 'aborted', endedAt: 80 })
    expect(locks.commands).toEqual(['0 claim a normal', '200 release a normal'])
  })

  test('a request that had to wait, and is then aborted, does not delay the next one', async () => {
    const locks = await abortRequest(7)
    locks.onClaim = () => locks.respond(8, 200)
    locks.request({ wait: false, signal: locks.abortAfter(160) })
    await locks.run(170)
    locks.request({ wait: false })
    await locks.run(100)
    expect(locks.commands.slice(-2)).toEqual(['210 claim b normal', '230 claim c normal'])
  })
})

describe('a stop of the node', () => {
  test('ends a waiting request, and waits for its release', async () => {
    const locks = new ScriptedLocks()
    const request = locks.request()
    await locks.run(50)
    expect(await locks.stopGracefully()).toBe(60)
    expect(request).toMatchObject({ outcome: stopped, endedAt: 50 })
  })

  test('waits for the release of a request that has failed before', async () => {
    const locks = new ScriptedLocks()
    locks.onRelease = () => locks.respond(null, 100)
    locks.request({ signal: locks.abortAfter(50) })
    await locks.run(60)
    expect(await locks.stopGracefully()).toBe(150)
  })

  test('continues after the release of a lock that was lost during the stop', async () => {
    const locks = new ScriptedLocks()
    const lock = await locks.hold()
    const loseAndRelease = async (): Promise<unknown> => {
      await locks.respond(null, 30)
      locks.emit(forcedEvent('a', 7))
      return lock.release().catch((error: unknown) => error)
    }

    const [outcome, stoppedAt] = await Promise.all([loseAndRelease(), locks.stopGracefully()])
    expect(outcome).toBeInstanceOf(LockLostError)
    expect([stoppedAt, locks.commands]).toEqual([60, ['0 claim a normal', '50 release a high']])
  })

  test('without warning ends a waiting request too', async () => {
    const locks = new ScriptedLocks()
    const request = locks.request()
    await locks.run(50)
    locks.crash()
    await locks.run(10)
    expect(request).toMatchObject({ outcome: stopped, endedAt: 50 })
  })

  test.each([true, false])('refuses a new request only after a pause, with wait: %s', async (wait) => {
    const locks = new ScriptedLocks()
    await locks.stopGracefully()
    const request = locks.request({ wait })
    await locks.run(1000)
    expect(request).toMatchObject({ outcome: stopped, endedAt: 100 })
    expect(locks.commands).toEqual([])
  })
})
