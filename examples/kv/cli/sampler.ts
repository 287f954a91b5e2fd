/** Derives cluster-wide rates from successive readings of the nodes' counters. */

import { latencyBounds, type NodeStatus } from '../api.ts'

/** Activity between two readings. */
export interface Sample {
  readonly operationsPerSecond: number
  /** Latency in milliseconds, or `null` if there were no requests. */
  readonly p50: number | null
  readonly p99: number | null
  readonly elections: number
  readonly committedPerSecond: number
  /** Fraction of Raft messages that were delivered, or `null` if there were none. */
  readonly rpcSuccess: number | null
}

/** Two successive readings of one node. */
interface Interval {
  readonly before: NodeStatus
  readonly after: NodeStatus
}

export const maxSamples = 60

export class Sampler {
  /** The most recent samples, oldest first. */
  readonly samples: Sample[] = []
  #previous: { timeMs: number; statuses: readonly NodeStatus[]; commit: number } | undefined

  add(statuses: readonly NodeStatus[], timeMs: number): void {
    const previous = this.#previous
    const commit = Math.max(previous?.commit ?? 0, ...statuses.map((status) => status.commit))
    this.#previous = { timeMs, statuses, commit }
    if (previous === undefined) return

    const intervals = statuses.flatMap((after) => {
      const before = previous.statuses.find(({ id }) => id === after.id)
      // A restart resets the counters.
      return before === undefined || after.uptimeSeconds < before.uptimeSeconds ? [] : { before, after }
    })
    const increase = (read: (status: NodeStatus) => number): number =>
      intervals.reduce((sum, { before, after }) => sum + Math.max(read(after) - read(before), 0), 0)
    const seconds = (timeMs - previous.timeMs) / 1000
    const requests = increase(({ counters }) => counters.requests)
    const buckets = latencyBounds.map((_, i) => increase(({ counters }) => counters.latencyBuckets[i] ?? 0))
    this.samples.push({
      operationsPerSecond: requests / seconds,
      p50: quantileMs(buckets, requests, 0.5),
      p99: quantileMs(buckets, requests, 0.99),
      elections: increase(({ counters }) => counters.elections),
      committedPerSecond: (commit - previous.commit) / seconds,
      rpcSuccess: deliveryRatio(intervals),
    })
    if (this.samples.length > maxSamples) this.samples.shift()
  }
}

/** Returns the upper bound of the bucket that contains the quantile, capped at the largest bound. */
function quantileMs(buckets: readonly number[], total: number, quantile: number): number | null {
  if (total === 0) return null
  const index = buckets.findIndex((count) => count >= total * quantile)
  return 1000 * (latencyBounds[index] ?? Math.max(...latencyBounds))
}

/**
 * Compares each sender's count with the receiver's, because a sender cannot detect silent packet loss.
 * Each link is capped at 100%, so that late arrivals on one link do not hide losses on another.
 */
function deliveryRatio(intervals: readonly Interval[]): number | null {
  let attempted = 0
  let delivered = 0
  const increase = ({ before, after }: Interval, counter: 'sent' | 'received', peer: number): number =>
    Math.max((after.counters[counter][peer] ?? 0) - (before.counters[counter][peer] ?? 0), 0)
  for (const sender of intervals)
    for (const id of Object.keys(sender.after.counters.sent).map(Number)) {
      const sent = increase(sender, 'sent', id)
      attempted += sent
      const receiver = intervals.find(({ after }) => after.id === id)
      if (receiver !== undefined) delivered += Math.min(sent, increase(receiver, 'received', sender.after.id))
    }
  return attempted === 0 ? null : delivered / attempted
}
