/** Helpers for tests of memory retention. */

import { queryObjects, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

const collectGarbage = (() => {
  setFlagsFromString('--expose-gc')
  return runInNewContext('gc') as () => void
})()

const releaseTimeoutMs = 30_000

/**
 * Runs the garbage collector until it has collected every target, or the timeout expires. Returns the number
 * of targets that survive.
 *
 * A single collection would sometimes report a leak in correct code: while V8 optimizes a function in the
 * background, the compiler can keep a closure alive, with everything that the closure captures.
 */
export async function countRetained(refs: readonly WeakRef<object>[]): Promise<number> {
  const deadline = performance.now() + releaseTimeoutMs
  for (;;) {
    // A WeakRef keeps its target alive until the current macrotask ends.
    await new Promise((resolve) => setTimeout(resolve, 10))
    collectGarbage()

    const retained = refs.filter((ref) => ref.deref() !== undefined).length
    if (retained === 0 || performance.now() >= deadline) return retained
  }
}

/**
 * Returns the number of reachable objects, including promises and functions. Unlike bytes, it does not vary
 * with compiled code.
 */
export function countObjects(): number {
  return queryObjects(Object, { format: 'count' })
}

/** Returns the bytes retained by the heap and by ArrayBuffers. */
export function retainedBytes(): number {
  // ArrayBuffer memory is released only by the second collection.
  collectGarbage()
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}
