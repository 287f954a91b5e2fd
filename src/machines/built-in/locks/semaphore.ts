/**
 * Counts the requests with a `limit` that may hold a lock together, for table.ts. Such a request is
 * **admitted** once there is room for it, and is then granted when its process next sends the command
 * `claim`, so that the holder can count its lease from the time of sending. Requests are admitted in the
 * order of the queue, as long as their number is within the limit of every one of them. The count is stored,
 * so that the cost of a command does not grow with the limit.
 */

/** The admitted requests of one lock, which are the start of its queue. */
export interface Semaphore {
  /** The key in the queue up to which all requests are admitted. */
  last: string
  /** The number of admitted requests, by their limit. A limit without requests has no entry. */
  readonly counts: Record<number, number>
}

export function admittedCount({ counts }: Semaphore): number {
  return Object.values(counts).reduce((sum, count) => sum + count, 0)
}

/** Returns whether one more request with this limit can be admitted. */
export function hasRoom(semaphore: Semaphore, limit: number): boolean {
  return admittedCount(semaphore) < Math.min(limit, ...Object.keys(semaphore.counts).map(Number))
}

/** Records that a request with this limit has been admitted, or has left. */
export function changeCount({ counts }: Semaphore, limit: number, change: 1 | -1): void {
  counts[limit] = (counts[limit] ?? 0) + change
  if (counts[limit] === 0) Reflect.deleteProperty(counts, limit)
}
