/** Promise utilities. */

import { OptionsError } from '../../base/errors.ts'
import type { Clock } from './clock.ts'

export type Deferred<T> = Readonly<PromiseWithResolvers<T>>

/** Like `Promise.withResolvers`, but a rejection does not count as unhandled. */
export function deferred<T = void>(): Deferred<T> {
  const resolvers = Promise.withResolvers<T>()
  resolvers.promise.catch(() => {})
  return resolvers
}

/**
 * Like `Promise.try`. The built-in settles earlier on Bun and Deno, so with it, a simulation with the same
 * seed could run differently there.
 */
export function promiseTry<T>(operation: () => T | PromiseLike<T>): Promise<T> {
  return new Promise((resolve) => resolve(operation()))
}

/**
 * Returns whether `promise` settles within `ms` milliseconds. Do not poll one promise with it: as with
 * `Promise.race`, each call stays in memory until the promise settles.
 */
export function settlesWithin(clock: Clock, ms: number, promise: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    // `ms` is negative if the caller's deadline has passed, and `setTimeout` warns about a negative delay.
    const cancel = clock.setTimer(Math.max(0, ms), () => resolve(false))
    const settled = (): void => {
      cancel()
      resolve(true)
    }
    promise.then(settled, settled)
  })
}

/**
 * Resolves after `ms` milliseconds, or as soon as `signal` is aborted. A negative `ms`, from a deadline that
 * has passed, counts as 0, because `setTimeout` warns about a negative delay.
 * @param sleepers - holds a function that ends the sleep early, for as long as the sleep lasts
 */
export function sleep(
  clock: Clock,
  ms: number,
  signal?: AbortSignal,
  sleepers?: Set<() => void>,
): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      cancel()
      signal?.removeEventListener('abort', end)
      sleepers?.delete(end)
      resolve()
    }
    const cancel = clock.setTimer(Math.max(0, ms), end)
    signal?.addEventListener('abort', end)
    sleepers?.add(end)
    if (signal?.aborted === true) end()
  })
}

/** Resolves in a later turn of the event loop, after pending I/O. */
export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve))
}

/** Unlike `instanceof Promise`, this works across realms, and after zone.js has replaced the global. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function'
}

/** A computation that yields the promises that it must wait for. */
export type Steps<T> = Generator<PromiseLike<unknown>, T, void>

/** Runs a computation synchronously until it first yields, so that a synchronous one costs no promise. */
export function runSteps<T>(steps: Steps<T>): T | Promise<T> {
  const first = steps.next()
  if (first.done === true) return first.value
  const finish = async (): Promise<T> => {
    let step: IteratorResult<PromiseLike<unknown>, T> = first
    while (step.done !== true) {
      step = await Promise.resolve(step.value).then(
        () => steps.next(),
        (error: unknown) => steps.throw(error),
      )
    }
    return step.value
  }
  return finish()
}

/** Validates the option `signal`. */
export function checkSignal(signal: AbortSignal | undefined): AbortSignal | null {
  if (signal === undefined) return null
  if (typeof (signal as Partial<AbortSignal> | null)?.addEventListener === 'function') return signal
  throw new OptionsError('signal', 'an AbortSignal', signal)
}

const abortListeners = /* @__PURE__ */ new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Calls `listener` when `signal` is aborted, but not if it is aborted already. The listener must not throw.
 * Returns a function that removes the listener.
 *
 * All listeners of a signal share one event listener, because an application may pass one signal to many
 * calls, and `addEventListener` takes time in proportion to the number of listeners.
 */
export function onAbort(signal: AbortSignal | null | undefined, listener: () => void): () => void {
  if (signal === undefined || signal === null || signal.aborted) return () => {}
  const listeners = abortListeners.getOrInsertComputed(signal, () => new Set())
  if (listeners.size === 0) signal.addEventListener('abort', callAbortListeners)
  // The wrapper keeps two registrations of the same function apart in the Set.
  const entry = (): void => listener()
  listeners.add(entry)
  return () => {
    listeners.delete(entry)
    if (listeners.size === 0) signal.removeEventListener('abort', callAbortListeners)
  }
}

function callAbortListeners(this: AbortSignal): void {
  for (const listener of abortListeners.get(this) ?? []) listener()
}
