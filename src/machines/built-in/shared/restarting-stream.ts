/**
 * Restarts and ends a stream that reads a state and then watches its changes, for map/follow.ts and
 * locks/observe.ts.
 */

import { RefusedError } from '../../../common/api/errors.ts'
import { onAbort } from '../../../common/time/async.ts'
import type { ClientContext } from '../../api/client.ts'
import { PositionError } from '../../api/errors.ts'

interface StreamOptions {
  /** Each of these signals ends the stream. */
  readonly signals: readonly (AbortSignal | undefined)[]
  /** Whether the stream throws instead of waiting for a member that has the machine. */
  readonly failIfStale: boolean
}

/**
 * Streams the items of `read`, and calls `read` again after an error that reading the state again can
 * overcome. The stream ends in one of three ways:
 *
 * - The caller aborts a signal or calls `return`. The stream ends without an error.
 * - `read` throws any other error. The stream throws it.
 * - The member stops serving requests. The stream ends as `watch` does: with an error after a removal or a
 *   failure, and without one after `stop()`.
 * @param read - its signal is aborted by the caller's signals, by the stream's `return`, or when the member
 * stops serving requests
 */
export function restartingStream<Item>(
  machine: { watch(): AsyncIterator<unknown> },
  context: ClientContext,
  { signals, failIfStale }: StreamOptions,
  read: (signal: AbortSignal) => AsyncIterable<Item, void>,
): AsyncIterableIterator<Item> {
  const controller = new AbortController()
  const { signal } = controller
  const abort = (): void => controller.abort()
  let isReturned = false
  const isEndedByCaller = (): boolean => isReturned || signals.some((one) => one?.aborted === true)

  async function* stream(): AsyncGenerator<Item, undefined> {
    if (isEndedByCaller()) return
    const subscriptions = [...signals.map((one) => onAbort(one, abort)), context.onStop(abort)]

    try {
      for (;;) {
        try {
          yield* read(signal)
          break
        } catch (error) {
          if (signal.aborted) break
          if (!shouldRestart(error, failIfStale)) throw error
        }
      }
    } finally {
      for (const unsubscribe of subscriptions) unsubscribe()
    }

    // The member no longer serves requests, unless the caller has ended the stream. A new watcher then ends
    // at once, and throws the member's error if there is one.
    if (!isEndedByCaller()) await machine.watch().next()
  }

  const items = stream()
  return {
    next: () => items.next(),
    // A generator's own `return` waits for a pending `next`, so the abort must end that wait first.
    return() {
      isReturned = true
      abort()
      return items.return(undefined)
    },
    [Symbol.asyncIterator]() {
      return this
    },
  }
}

function shouldRestart(error: unknown, failIfStale: boolean): boolean {
  // The watcher cannot continue from the stream's position.
  if (error instanceof PositionError) return true

  // In a rollout, a client may move to a member that lacks the machine. Without `failIfStale`, the next read
  // waits for the machine.
  return error instanceof RefusedError && error.reason === 'unknown-command' && !failIfStale
}
