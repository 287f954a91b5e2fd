/** Waiting and retrying, for the clients of the built-in machines. */

import { OutcomeUnknownError, RefusedError } from '../../node/api/errors.ts'
import { promiseTry } from '../../node/util/async.ts'
import type { ClientContext } from '../client.ts'

/** The pause before a request is repeated. */
export const retryMs = 100

/** A request that has failed for this long is logged. An ordinary election is over much sooner. */
const warnAfterMs = 10_000

/** Resolves after `ms` milliseconds, or as soon as `signal` is aborted. */
export function sleep({ clock }: ClientContext, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      cancel()
      signal.removeEventListener('abort', end)
      resolve()
    }
    const cancel = clock.setTimer(ms, end)
    signal.addEventListener('abort', end)
    if (signal.aborted) end()
  })
}

/**
 * Calls `check` whenever the state of a signal that is not yet aborted is read, so that it can abort the signal first.
 *
 * A timer alone is not enough. After a pause of the process, overdue timers fire in the order of their deadlines. A holder that
 * slept for a second would therefore continue, and find its signal intact, before the timer of its expired lease has fired.
 */
export function checkOnRead(signal: AbortSignal, check: () => unknown): void {
  const read = (name: string): unknown => Reflect.get(AbortSignal.prototype, name, signal)
  for (const name of ['aborted', 'reason', 'throwIfAborted'])
    Object.defineProperty(signal, name, {
      get() {
        if (read('aborted') === false) check()
        return read(name)
      },
    })
}

/** Returns whether a request has failed because of the state of the cluster, so that a later attempt may succeed. */
export function isTemporary(error: unknown): boolean {
  return error instanceof RefusedError || error instanceof OutcomeUnknownError
}

/**
 * Repeats an idempotent request until it succeeds. Rejects with the reason of `signal` once that is aborted.
 * Lasting failures are logged: the caller only sees a pending promise, and some causes need an operator, such as a held version.
 *
 * A request that is lost with its connection fails only at its timeout, which may be longer than a lease. It is therefore also
 * repeated after `resendMs` without a response. The earlier request stays valid, so a slow cluster still makes progress.
 */
export function retry<T>(
  context: ClientContext,
  signal: AbortSignal,
  request: () => Promise<T>,
  resendMs = Infinity,
): Promise<T> {
  const { clock } = context
  const warnAt = clock.now() + warnAfterMs
  return new Promise((resolve, reject) => {
    let isSettled = false
    let cancelTimer = (): void => {}
    const settle = <Value>(callback: (value: Value) => void, value: Value): void => {
      isSettled = true
      cancelTimer()
      signal.removeEventListener('abort', abort)
      callback(value)
    }
    const abort = (): void => settle(reject, signal.reason)
    const sendAfter = (ms: number): void => {
      cancelTimer()
      if (ms < Infinity) cancelTimer = clock.setTimer(ms, send)
    }
    const fail = (error: unknown): void => {
      if (isSettled) return
      if (!isTemporary(error)) return settle(reject, error)
      if (clock.now() >= warnAt) {
        const cause = error instanceof RefusedError ? error.reason : 'unknown outcome'
        context.log(
          'warn',
          `a lock, a job or follow() is waiting, because its request keeps failing (${cause})`,
          {
            err: error,
          },
        )
      }
      sendAfter(retryMs)
    }
    const send = (): void => {
      if (signal.aborted) return abort()
      sendAfter(resendMs)
      promiseTry(request).then((result) => settle(resolve, result), fail)
    }
    signal.addEventListener('abort', abort)
    send()
  })
}
