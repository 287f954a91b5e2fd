/** Warns of requests that wait for a holder which does not release its lock, as in a deadlock. */

import { detached } from '../../common/async-context.ts'
import type { ClientContext } from '../api/client.ts'
import type { RequestPage } from './lock-table.ts'
import { sleep } from './waiting.ts'

const warnAfterMs = 60_000
/** Most requests are granted sooner than this, and cause no query. */
const firstPollMs = 1000
const pollMs = 5000
const maxNamedHolders = 3

/** The requests of this process that wait for one lock. */
interface Waits {
  /** Oldest first. `since` is a monotonic time. */
  readonly requests: Set<{ readonly since: number }>
  readonly ended: AbortController
}

/** Returns the start of a lock's queue, where its holders are. */
type ReadQueue = (name: string, signal: AbortSignal) => Promise<RequestPage>

export class LongWaits {
  readonly #context: ClientContext
  readonly #readQueue: ReadQueue
  readonly #waits = new Map<string, Waits>()

  constructor(context: ClientContext, readQueue: ReadQueue) {
    this.#context = context
    this.#readQueue = readQueue
  }

  /** Observes the holders of the lock `name` until `outcome` has settled. */
  add(name: string, outcome: Promise<unknown>): void {
    const waits = this.#waits.get(name) ?? { requests: new Set(), ended: new AbortController() }
    const request = { since: this.#context.clock.now() }
    if (waits.requests.size === 0) void detached(() => this.#observe(name, waits))
    waits.requests.add(request)
    this.#waits.set(name, waits)

    const remove = (): void => {
      waits.requests.delete(request)
      if (waits.requests.size > 0) return
      this.#waits.delete(name)
      // The default reason is an error, whose stack trace would cost time on every request.
      waits.ended.abort(null)
    }
    outcome.then(remove, remove)
  }

  async #observe(name: string, { requests, ended: { signal } }: Waits): Promise<void> {
    const context = this.#context
    let known = { tokens: '', since: 0, hasWarned: false }

    await sleep(context, firstPollMs, signal)
    for (; !signal.aborted; await sleep(context, pollMs, signal)) {
      // The requests themselves report an outage.
      const page = await this.#readQueue(name, signal).catch(() => null)
      const [oldest] = requests
      if (page === null || oldest === undefined) continue

      const now = context.clock.now()
      const holders = page.requests.filter(({ token }) => token !== null)
      const tokens = holders.map(({ token }) => token).join()
      if (tokens !== known.tokens) known = { tokens, since: now, hasWarned: false }
      const waitedMs = now - Math.max(known.since, oldest.since)
      if (holders.length === 0 || known.hasWarned || waitedMs < warnAfterMs) continue

      known.hasWarned = true
      const names = holders.slice(0, maxNamedHolders).map(({ member, token }) => `${member} (token ${token})`)
      context.log(
        'warn',
        `a request has waited a minute for the lock ${JSON.stringify(name)}, which is still held by ` +
          `${names.join(', ')}${holders.length > names.length ? ' and others' : ''}; ` +
          'see quorate-raft/docs/guide/locks.md#deadlocks',
        { lock: name },
      )
    }
  }
}
