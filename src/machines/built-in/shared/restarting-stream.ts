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
 * overcome.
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

    // If the caller has not ended the stream, the member no longer serves requests. The stream must then end
    // in the same way as `watch`, so it opens a watcher. That throws if the cause is an error, such as a
    // removal, and otherwise ends without an item.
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
