/** How the clients of the built-in machines wait, retry, and learn that their process stops. */

import { isTemporary, RefusedError } from '../../../common/api/errors.ts'
import { deferred, sleep } from '../../../common/time/async.ts'
import type { ClientContext } from '../../api/client.ts'

/** The pause before a request is repeated. */
export const retryMs = 100

/** A request that has failed for this long is logged. An ordinary election is over much sooner. */
const warnAfterMs = 10_000

export function pause({ clock }: ClientContext): Promise<void> {
  return sleep(clock, retryMs)
}

/** Resolves once `promise` has settled, or as soon as `signal` is aborted. */
export function settledOrAborted(promise: Promise<unknown>, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      signal?.removeEventListener('abort', end)
      resolve()
    }
    promise.then(end, end)
    signal?.addEventListener('abort', end)
    if (signal?.aborted === true) end()
  })
}

/**
 * Repeats an idempotent request until it succeeds. Rejects with the reason of `signal` once the signal is
 * aborted. Lasting failures are logged, because the caller only sees a pending promise, and some causes need
 * an operator, such as an upgrade that the option `holdVersion` postpones.
 * @param subject - what is waiting, such as `the job cleanup`
 */
export async function retry<T>(
  context: ClientContext,
  subject: string,
  signal: AbortSignal,
  request: () => Promise<T>,
): Promise<T> {
  const warnAt = context.clock.now() + warnAfterMs
  for (;;) {
    signal.throwIfAborted()
    try {
      return await request()
    } catch (error) {
      if (!isTemporary(error)) throw error
      if (!signal.aborted && context.clock.now() >= warnAt) {
        const cause = describeFailure(error)
        context.log('warn', `${subject} is waiting, because its request keeps failing (${cause})`, {
          err: error,
        })
      }
    }
    await sleep(context.clock, retryMs, signal)
  }
}

/**
 * Repeats the release of a lease until it succeeds or the node stops. The retries continue beyond the length
 * of the lease, because a lease does not expire while all members are down. The promise never rejects.
 */
export async function retryUntilStop(
  context: ClientContext,
  subject: string,
  release: () => Promise<void>,
): Promise<void> {
  const stopped = new AbortController()
  const unsubscribe = context.onStop(() => stopped.abort())
  await retry(context, subject, stopped.signal, release).then(unsubscribe, unsubscribe)
}

function describeFailure(error: unknown): string {
  if (!(error instanceof RefusedError)) return 'unknown outcome'
  // `migrating` can mean a data migration, or that a new machine's initial state is not stored yet. Only the
  // message says which.
  return error.reason === 'migrating' ? error.message : error.reason
}

export function stoppingError({ name }: ClientContext): Error {
  return new RefusedError('stopped', `${name} is about to stop`)
}

export interface StopSubscription {
  /** Lets a graceful stop continue. */
  readonly done: () => void
  readonly unsubscribe: () => void
}

/**
 * Calls `listener` when the node is about to stop, or no longer serves requests. A graceful stop then waits,
 * for a limited time, until the caller calls `done`.
 */
export function onStopping(context: ClientContext, listener: (error: Error) => void): StopSubscription {
  const finished = deferred()
  const subscriptions = [
    context.onStop(listener),
    context.beforeStop(() => {
      listener(stoppingError(context))
      return finished.promise
    }),
  ]
  return { done: finished.resolve, unsubscribe: () => subscriptions.forEach((unsubscribe) => unsubscribe()) }
}
