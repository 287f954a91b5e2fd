/** Helpers for tests of memory retention. */

import { queryObjects, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

const collectGarbage = (() => {
  setFlagsFromString('--expose-gc')
  return runInNewContext('gc') as () => void
})()

/** Runs the garbage collector and returns the number of targets that survive. */
export async function countRetained(refs: readonly WeakRef<object>[]): Promise<number> {
  // A WeakRef keeps its target alive until the current macrotask ends.
  await new Promise((resolve) => setTimeout(resolve, 0))
  collectGarbage()
  return refs.filter((ref) => ref.deref() !== undefined).length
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
