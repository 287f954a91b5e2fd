/**
 * Invokes `callback` in a later turn of the event loop. A chain of microtasks would starve timers and I/O.
 */
export function defer(callback: () => void): void {
  // Browsers have no setImmediate.
  const { setImmediate: schedule = setTimeout } = globalThis as {
    readonly setImmediate?: (callback: () => void) => unknown
  }
  schedule(callback)
}
