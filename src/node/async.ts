/** Promise utilities. */

import type { Clock } from './clock.ts'

export interface Deferred<T> {
  readonly promise: Promise<T>
  readonly resolve: (value: T) => void
  readonly reject: (error: unknown) => void
}

/** `Promise.withResolvers`, which Node 20 lacks. A rejection does not count as unhandled. */
export function deferred<T = void>(): Deferred<T> {
  let settle!: Omit<Deferred<T>, 'promise'>
  const promise = new Promise<T>((resolve, reject) => (settle = { resolve, reject }))
  promise.catch(() => {})
  return { promise, ...settle }
}

/** `Promise.try`, which Node 20 lacks. */
export function promiseTry<T>(operation: () => T | Promise<T>): Promise<T> {
  return new Promise((resolve) => {
    resolve(operation())
  })
}

/** Returns whether `promise` settles within `ms` milliseconds. */
export function settlesWithin(clock: Clock, ms: number, promise: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const cancel = clock.setTimer(ms, () => resolve(false))
    const settled = (): void => {
      cancel()
      resolve(true)
    }
    promise.then(settled, settled)
  })
}
