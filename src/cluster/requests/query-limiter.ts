/**
 * Decides when `reads.ts` may start a query, and which queries it refuses under overload. There are three
 * separate rules:
 *
 * 1. Load shedding refuses a query that cannot complete in time (`load-shedder.ts`).
 * 2. A window limits the asynchronous queries that run at once (`window.ts`), since entries are applied only
 *    after all running queries have ended.
 * 3. Queries yield to the writer, as in a readers-writer lock. The writer is the code that applies entries
 *    and snapshots. If new queries kept overlapping with running queries, the writer would wait forever.
 */

import type { RefusedError } from '../../common/api/errors.ts'
import type { RequestContext } from '../../common/time/waiters.ts'
import type { Config } from '../runtime/config.ts'
import { LoadShedder } from './load-shedder.ts'
import { Window } from './window.ts'

/** This many asynchronous queries may always run at once, however long they take. */
const minRunningQueries = 32

export class QueryLimiter {
  /** The caller reports each query that has to wait, and each query that ends synchronously. */
  readonly loadShedder: LoadShedder
  readonly #options: Config<'clock' | 'limits'>
  readonly #window: Window
  /**
   * The first and the latest time at which running queries were seen to delay the writer, or `null` unless
   * queries are yielding.
   */
  #writerDelay: { readonly since: number; until: number } | null = null

  constructor(options: Config<'clock' | 'limits'>) {
    this.#options = options
    this.loadShedder = new LoadShedder(options)
    this.#window = new Window(options, options.limits.maxBacklogMs / 2)
  }

  // 1. Load shedding.

  /** Counts a new query that would wait behind `queued` others. Returns its refusal, or `null`. */
  checkArrival(context: RequestContext, queued: number): RefusedError | null {
    return this.loadShedder.checkArrival(context, this.running + queued, queued)
  }

  /** Returns the refusal for a query that is about to start, or `null`. */
  checkStart(context: RequestContext): RefusedError | null {
    return this.loadShedder.checkStart(context, this.running)
  }

  // 2. The window.

  /** The asynchronous queries in progress. */
  get running(): number {
    return this.#window.used
  }

  maxRunning(): number {
    return Math.max(minRunningQueries, this.#window.refreshSize())
  }

  /** Counts an asynchronous query as running, and returns the function to call when the query has ended. */
  begin(): () => void {
    const { clock } = this.#options
    const startedAt = clock.now()
    const running = ++this.#window.used
    return () => {
      this.#window.record(running, clock.now() - startedAt)
      this.#window.used--
      this.loadShedder.completed(1)
    }
  }

  // 3. Yielding to the writer.

  /** Whether no query may start, as of the latest call of {@link QueryLimiter.observeWriter}. */
  get isYielding(): boolean {
    return this.#writerDelay !== null
  }

  /**
   * Starts or ends the yielding. New queries wait until the running queries have ended. The writer then has a
   * turn that lasts as long as those queries have delayed it, up to half of `maxBacklogMs`, or until it has
   * nothing left to apply. With a turn of only one batch, slow queries would take most of the time.
   * @param isWaiting - whether entries or a snapshot are waiting to be applied
   */
  observeWriter(isWaiting: boolean, hasRunningQueries: boolean): void {
    const { clock, limits } = this.#options
    if (isWaiting && hasRunningQueries) {
      this.#writerDelay ??= { since: clock.now(), until: 0 }
      this.#writerDelay.until = clock.now()
    } else if (this.#writerDelay !== null) {
      const { since, until } = this.#writerDelay
      const turnMs = Math.min(until - since, limits.maxBacklogMs / 2)
      if (!isWaiting || clock.now() - until >= turnMs) this.#writerDelay = null
    }
  }
}
