/** Serves reads: obtains a read index from the core, and runs the query once that index is applied (thesis §6.4). */

import type { LogIndex } from '../../core/types.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle, CoreRequests } from '../runtime/core-handle.ts'
import { type Lifecycle, removal } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Ticker } from '../runtime/ticker.ts'
import { refusalError, type RequestContext } from '../runtime/waiters.ts'
import type { Applier } from '../state/applier.ts'
import { timeSliceMs } from '../util/clock.ts'
import type { Reads, ReadTarget } from './reads.ts'

type Options = Config<'clock' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly core: Pick<CoreHandle, 'leader'>
  readonly ticker: Pick<Ticker, 'recordActivity'>
  readonly applier: Pick<Applier, 'index' | 'query' | 'isReadable' | 'hasRunningQueries'>
  readonly reads: Reads
}

export class Reader {
  readonly #options: Options
  readonly #parts: Parts

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    parts.lifecycle.onRemoved(() => parts.reads.cancelAll(removal))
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

  /** Requests a read index for the reads that need one. Part of each pass. */
  submit(raw: CoreRequests): void {
    const { core, reads } = this.#parts
    if (core.leader === null || !reads.needsLeader) return
    for (const { context, requireQuorum } of reads.takeRequests(this.#options.electionTimeoutMs))
      raw.readIndex(context, requireQuorum)
  }

  /**
   * Executes the reads whose index is applied, for one time slice. Returns false if it ran out of time.
   * @param isWriterWaiting - whether entries or a snapshot are waiting to be applied. The state cannot change while an
   * asynchronous query runs, so if new queries kept overlapping with running ones, they would wait forever
   */
  execute(isWriterWaiting: boolean): boolean {
    const { applier, reads } = this.#parts
    if (!applier.isReadable || (applier.hasRunningQueries && isWriterWaiting)) return true
    return reads.execute(applier.index, this.#options.clock.now() + timeSliceMs)
  }

  #add<T>(target: ReadTarget, context: RequestContext, query: (index: LogIndex) => T): Promise<T> {
    const { lifecycle, ticker, tasks, reads } = this.#parts
    lifecycle.assertServing()
    if (typeof target !== 'number') ticker.recordActivity()
    tasks.wake()
    return reads.add(target, context, query)
  }
}
