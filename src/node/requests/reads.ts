/** Pending reads. Each waits for the leader to confirm a read index, then for that index to be applied (thesis §6.4). */

import { ByteWriter } from '../../codec/bytes.ts'
import type { LogIndex } from '../../core/types.ts'
import type { Revision } from '../api/state-machine.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle, CoreRequests } from '../runtime/core-handle.ts'
import { type Lifecycle, removal } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Ticker } from '../runtime/ticker.ts'
import { type Cancellation, refusalError, type RequestContext, type Waiter } from '../runtime/waiters.ts'
import type { Applier } from '../state/applier.ts'
import { promiseTry } from '../util/async.ts'
import { randomId, timeSliceMs } from '../util/clock.ts'

/** What a read waits for: a known index or revision, or a read index that is confirmed by a quorum or by the leader's lease. */
export type ReadTarget = LogIndex | { readonly revision: Revision } | 'linearizable' | 'lease'

/** A request for a read index, shared by all reads that arrived in the same turn of the event loop. */
interface Round {
  readonly context: Uint8Array
  readonly requireQuorum: boolean
  readonly reads: Set<Read>
  retryAt: number
}

interface Read extends Waiter {
  /** The set that currently holds the read. */
  group: Set<Read>
  index: LogIndex | null
  readonly revision: Revision
  readonly execute: () => void
}

type Options = Config<'clock' | 'random' | 'electionTimeoutMs' | 'limits'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly core: Pick<CoreHandle, 'leader'>
  readonly ticker: Pick<Ticker, 'recordRequest'>
  readonly applier: Pick<
    Applier,
    'index' | 'revision' | 'query' | 'isReadable' | 'isInitialized' | 'hasRunningQueries'
  >
}

export class Reads {
  readonly #options: Options
  readonly #parts: Parts
  /** Reads for which no read index has been requested. */
  readonly #queued = { linearizable: new Set<Read>(), lease: new Set<Read>() }
  /** Requests in flight, by context. */
  readonly #rounds = new Map<string, Round>()
  /** Reads by the index that they wait for. */
  readonly #confirmed = new Map<LogIndex, Set<Read>>()
  #nextRound = 1

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    parts.lifecycle.onRemoved(() => this.#cancelAll(removal))
    parts.lifecycle.onShutOut((cancellation) => this.#cancelAll(cancellation))
  }

  /** The number of reads that have not been executed. */
  get size(): number {
    const rounds = Array.from(this.#rounds.values(), ({ reads }) => reads)
    const groups = [...Object.values(this.#queued), ...rounds, ...this.#confirmed.values()]
    return groups.reduce((sum, { size }) => sum + size, 0)
  }

  /** Whether any read is waiting for the leader. */
  get needsLeader(): boolean {
    return this.#rounds.size + this.#queued.linearizable.size + this.#queued.lease.size > 0
  }

  /** Resolves with the index that `target` stands for, once this node has applied it. */
  barrier(target: ReadTarget, context: RequestContext): Promise<LogIndex> {
    return this.#add(target, context, (index) => index)
  }

  /** Runs a query on the state machine, once this node has applied `target`. */
  query(target: ReadTarget, context: RequestContext, query: unknown): Promise<unknown> {
    const { tasks, applier } = this.#parts
    return this.#add(target, context, () => {
      const result = applier.query(query)
      if (!(result instanceof Promise)) return result
      void tasks.spawn(Promise.allSettled([result]).then(() => tasks.wake()))
      return tasks.race(result, context, (cancellation) =>
        refusalError('The query has not completed', cancellation),
      )
    })
  }

  /**
   * Requests a read index for new reads, and repeats the requests that are unanswered after an election timeout. A retry keeps
   * its context, because the first response is valid for reads that began before the first request. Part of each pass.
   *
   * A read never joins a request that is in flight. The leader may have chosen that read index already, and a write that
   * completed between that moment and the start of the read would be missing from the result.
   */
  submit(raw: CoreRequests): void {
    const { clock, random, electionTimeoutMs } = this.#options
    if (this.#parts.core.leader === null || !this.needsLeader) return
    for (const kind of ['linearizable', 'lease'] as const) {
      const reads = this.#queued[kind]
      if (reads.size === 0) continue
      this.#queued[kind] = new Set()
      // The context is random because a counter alone restarts with the node. A response to a request from before the
      // restart could then arrive late, match a new read, and confirm it with an index that misses later writes.
      const context = new ByteWriter(16)
        .uvarint(randomId(random))
        .uvarint(this.#nextRound++)
        .view()
      this.#rounds.set(context.join(), {
        context,
        requireQuorum: kind !== 'lease',
        reads,
        retryAt: -Infinity,
      })
    }
    const now = clock.now()
    for (const [key, round] of this.#rounds) {
      if (round.reads.size === 0) this.#rounds.delete(key)
      else if (round.retryAt <= now) {
        round.retryAt = now + electionTimeoutMs
        raw.readIndex(round.context, round.requireQuorum)
      }
    }
  }

  confirm(context: Uint8Array, index: LogIndex): void {
    const key = context.join()
    const round = this.#rounds.get(key)
    if (round === undefined) return
    this.#rounds.delete(key)
    for (const read of round.reads) {
      read.index = index
      move(read, this.#groupAt(index))
    }
  }

  /** Queues all unconfirmed reads again, after the leader has changed. */
  requeue(): void {
    for (const { reads, requireQuorum } of this.#rounds.values())
      for (const read of reads) move(read, this.#queued[requireQuorum ? 'linearizable' : 'lease'])
    this.#rounds.clear()
  }

  /**
   * Executes the reads whose index is applied, for one time slice. Returns false if it ran out of time.
   * @param isWriterWaiting - whether entries or a snapshot are waiting to be applied. The state cannot change while an
   * asynchronous query runs, so if new queries kept overlapping with running ones, they would wait forever
   */
  execute(isWriterWaiting: boolean): boolean {
    const { applier } = this.#parts
    if (!applier.isReadable || (applier.hasRunningQueries && isWriterWaiting)) return true
    const { clock } = this.#options
    // Only local reads, which wait for index 0, may see the state from before the entries that start a cluster.
    const applied = applier.isInitialized ? applier.index : 0
    const deadline = clock.now() + timeSliceMs
    let count = 0
    for (const [index, reads] of this.#confirmed) {
      if (index > applied) continue
      for (const read of reads) {
        if (read.revision > applier.revision) continue
        if (count++ > 0 && (count > this.#options.limits.maxReadsPerSlice || clock.now() >= deadline))
          return false
        read.execute()
      }
    }
    return true
  }

  /** Queues a read. Resolves with the return value of `query`, which is called once the target is applied. */
  #add<T>(target: ReadTarget, context: RequestContext, query: (index: LogIndex) => T): Promise<T> {
    const { lifecycle, ticker, tasks } = this.#parts
    lifecycle.assertServing()
    if (typeof target === 'string') ticker.recordRequest(target)
    tasks.wake()
    return new Promise((resolve, reject) => {
      // The index of a revision is unknown, so the read waits with those for the first entry.
      const [position, revision] = typeof target === 'object' ? [1, target.revision] : [target, 0]
      const isIndex = typeof position === 'number'
      const read: Read = {
        context,
        group: isIndex ? this.#groupAt(position) : this.#queued[position],
        index: isIndex ? position : null,
        revision,
        execute: () => {
          this.#delete(read)
          resolve(promiseTry(() => query(read.index as LogIndex)))
        },
        cancel: (cancellation) => {
          this.#delete(read)
          const { index } = read
          const awaited = revision > 0 ? `Revision ${revision}` : `Index ${index}`
          const what = index === null ? 'No leader has confirmed the read' : `${awaited} is not applied yet`
          reject(refusalError(what, cancellation))
        },
      }
      read.group.add(read)
      tasks.requests.add(read)
    })
  }

  #cancelAll(cancellation: Cancellation): void {
    this.requeue()
    for (const reads of [...Object.values(this.#queued), ...this.#confirmed.values()])
      for (const read of reads) read.cancel(cancellation)
  }

  #groupAt(index: LogIndex): Set<Read> {
    let group = this.#confirmed.get(index)
    if (group === undefined) this.#confirmed.set(index, (group = new Set()))
    return group
  }

  #delete(read: Read): void {
    this.#parts.tasks.requests.delete(read)
    read.group.delete(read)
    if (read.index !== null && read.group.size === 0) this.#confirmed.delete(read.index)
  }
}

function move(read: Read, group: Set<Read>): void {
  read.group = group
  group.add(read)
}
