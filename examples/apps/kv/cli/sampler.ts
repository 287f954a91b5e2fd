/** Derives cluster-wide activity from successive readings of the nodes' counters. */

import { type Counters, latencyBounds, type NodeStatus } from '../api.ts'

/** Activity between two readings. */
export interface Sample extends Omit<Counters, 'sent' | 'received'> {
  readonly seconds: number
  readonly committed: number
  readonly messagesSent: number
  readonly messagesDelivered: number
}

/** Statistics of a series of samples. A value is `null` if there was nothing to measure. */
export interface Statistics {
  readonly operations: number
  readonly operationsPerSecond: number | null
  /** Latencies in milliseconds. */
  readonly average: number | null
  readonly p50: number | null
  readonly p99: number | null
  readonly elections: number
  readonly committed: number
  readonly committedPerSecond: number | null
  /** Fraction of Raft messages that were delivered. */
  readonly rpcSuccess: number | null
}

/** The growth of one node's counters between two readings. */
interface Growth {
  readonly id: number
  readonly of: (read: (counters: Counters) => number | undefined) => number
}

export const windowSeconds = 60

export class Sampler {
  /** The samples of the last `windowSeconds`, oldest first. */
  readonly samples: Sample[] = []
  #timeMs: number | undefined
  /** The latest reading by node name. It is kept while the node is unreachable. */
  readonly #readings = new Map<string, NodeStatus>()
  /**
   * The highest commit index by cluster ID. A new or restored cluster has another ID, and unrelated indexes.
   */
  readonly #commits = new Map<string | null, number>()

  add(statuses: readonly NodeStatus[], timeMs: number): void {
    const growths = statuses.map((status) => this.#growth(status))
    const committed = this.#advanceCommits(statuses)
    const previousMs = this.#timeMs
    this.#timeMs = timeMs
    if (previousMs === undefined) return

    const total = (read: Parameters<Growth['of']>[0]): number => sum(growths, (growth) => growth.of(read))
    this.samples.push({
      seconds: (timeMs - previousMs) / 1000,
      requests: total(({ requests }) => requests),
      latencySeconds: total(({ latencySeconds }) => latencySeconds),
      latencyBuckets: latencyBounds.map((_, i) => total(({ latencyBuckets }) => latencyBuckets[i])),
      elections: total(({ elections }) => elections),
      committed,
      messagesSent: total(({ sent }) => sum(Object.values(sent), (count) => count)),
      messagesDelivered: countDelivered(growths),
    })
    while (this.samples.length > 1 && Math.round(sum(this.samples, ({ seconds }) => seconds)) > windowSeconds)
      this.samples.shift()
  }

  #growth(after: NodeStatus): Growth {
    const before = this.#readings.get(after.name) ?? after
    this.#readings.set(after.name, after)
    // A restart resets the counters to zero.
    const hasRestarted = before.startedAt !== after.startedAt
    return {
      id: after.id,
      of: (read) => (read(after.counters) ?? 0) - (hasRestarted ? 0 : (read(before.counters) ?? 0)),
    }
  }

  /** Returns the number of entries that were committed since the previous reading. */
  #advanceCommits(statuses: readonly NodeStatus[]): number {
    let committed = 0
    // Highest first, so that the first reading of a cluster is its baseline.
    for (const { clusterId, commit } of statuses.toSorted((a, b) => b.commit - a.commit)) {
      const previous = this.#commits.get(clusterId) ?? commit
      if (commit < previous) continue
      this.#commits.set(clusterId, commit)
      committed += commit - previous
    }
    return committed
  }
}

export function summarize(samples: readonly Sample[]): Statistics {
  const total = (field: Exclude<keyof Sample, 'latencyBuckets'>): number =>
    sum(samples, (sample) => sample[field])
  const requests = total('requests')
  const buckets = latencyBounds.map((_, i) => sum(samples, ({ latencyBuckets }) => latencyBuckets[i] ?? 0))
  return {
    operations: requests,
    operationsPerSecond: ratio(requests, total('seconds')),
    average: ratio(1000 * total('latencySeconds'), requests),
    p50: quantileMs(buckets, requests, 0.5),
    p99: quantileMs(buckets, requests, 0.99),
    elections: total('elections'),
    committed: total('committed'),
    committedPerSecond: ratio(total('committed'), total('seconds')),
    rpcSuccess: ratio(total('messagesDelivered'), total('messagesSent')),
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
function countDelivered(growths: readonly Growth[]): number {
  return sum(growths, (sender) =>
    sum(growths, (receiver) =>
      Math.min(
        sender.of(({ sent }) => sent[receiver.id]),
        receiver.of(({ received }) => received[sender.id]),
      ),
    ),
  )
}

function sum<T>(items: readonly T[], read: (item: T) => number): number {
  return items.reduce((total, item) => total + read(item), 0)
}

function ratio(numerator: number, denominator: number): number | null {
  return denominator === 0 ? null : numerator / denominator
}
