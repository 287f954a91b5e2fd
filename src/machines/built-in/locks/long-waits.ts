/**
 * Warns of requests that wait for a holder which does not release its lock, as in a deadlock. client.ts
 * adds each request. While a lock has waiting requests, one loop polls the holders of that lock.
 */

import { sleep } from '../../../common/time/async.ts'
import { detached } from '../../../common/work/async-context.ts'
import type { ClientContext } from '../../api/client.ts'
import type { LockMachine, RequestPage } from './table.ts'

const warnAfterMs = 60_000
/** Most requests are granted sooner than this, and cause no query. */
const firstPollMs = 1000
const pollMs = 5000
const maxNamedHolders = 3

/** The requests of this process that wait for one lock. */
interface Waits {
  /** Oldest first. `since` is a monotonic time. */
  readonly requests: Set<{ readonly since: number }>
  /** Aborted when the last request has ended. */
  readonly ended: AbortController
}

export class LongWaits {
  readonly #machine: LockMachine
  readonly #context: ClientContext
  readonly #waits = new Map<string, Waits>()

  constructor(machine: LockMachine, context: ClientContext) {
    this.#machine = machine
    this.#context = context
  }

  /** Polls the holders of the lock `name` until `outcome` has settled. */
  add(name: string, outcome: Promise<unknown>): void {
    const waits = this.#waits.getOrInsert(name, { requests: new Set(), ended: new AbortController() })
    const request = { since: this.#context.clock.now() }
    if (waits.requests.size === 0) void detached(() => this.#poll(name, waits))
    waits.requests.add(request)

    const remove = (): void => {
      waits.requests.delete(request)
      if (waits.requests.size > 0) return
      this.#waits.delete(name)
      // The default reason is an error, whose stack trace would cost time on every request.
      waits.ended.abort(null)
    }
    outcome.then(remove, remove)
  }

  /** Warns once for each set of holders that has kept a request waiting for {@link warnAfterMs}. */
  async #poll(name: string, { requests, ended: { signal } }: Waits): Promise<void> {
    const context = this.#context
    /** The present holders, identified by their tokens, and the time at which a poll first saw them. */
    let seen = { tokens: '', since: 0, hasWarned: false }

    await sleep(context.clock, firstPollMs, signal)
    // The sleep is in the loop's header, so that it also follows a `continue`.
    for (; !signal.aborted; await sleep(context.clock, pollMs, signal)) {
      // The holders are at the start of the queue. A failure is ignored, because the requests report outages.
      const firstPage = this.#machine.with({ signal }).list(name)
      const page = await firstPage.catch(() => null)
      const [oldest] = requests
      if (page === null || oldest === undefined) continue

      const now = context.clock.now()
      const holders = page.requests.filter(({ token }) => token !== null)
      const tokens = holders.map(({ token }) => token).join()
      if (tokens !== seen.tokens) seen = { tokens, since: now, hasWarned: false }
      const waitedMs = now - Math.max(seen.since, oldest.since)
      if (holders.length === 0 || seen.hasWarned || waitedMs < warnAfterMs) continue

      seen.hasWarned = true
      context.log('warn', describeWait(name, holders), { lock: name })
    }
  }
}

function describeWait(name: string, holders: RequestPage['requests']): string {
  const names = holders.slice(0, maxNamedHolders).map(({ member, token }) => `${member} (token ${token})`)
  return (
    `a request has waited a minute for the lock ${JSON.stringify(name)}, which is still held by ` +
    `${names.join(', ')}${holders.length > names.length ? ' and others' : ''}; ` +
    'see quorate-raft/docs/guide/locks.md#deadlocks'
  )
}
