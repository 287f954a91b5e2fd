/**
 * Renews the keys that this process has **registered** in a map, which expire without renewals. All keys with
 * the same `ttlMs` share one **lease**, which a single command renews. leases.ts is the replicated part.
 *
 * A **claim** is this process's side of one registration in the cluster. The command `register` sends it, and
 * the command `unregister` **releases** it. registration.ts decides which claims the process has. A
 * claim **holds** its key until a later write or deletion **takes the key over**.
 *
 * The cluster may deviate from those claims: a key expires while the process is cut off, or a claim is
 * applied although its call has failed. A renewal reveals that the cluster's registrations have changed, and
 * the process then **reconciles** them with its claims.
 */

import type { ClientContext, MachineCallOptions } from '../../api/client.ts'
import { randomId } from '../shared/random-id.ts'
import { Renewal } from '../shared/renewal.ts'
import { retryUntilStop, stoppingError } from '../shared/waiting.ts'
import { leaseName, type RegistrationPage, registrationsPerPage } from './leases.ts'

/** The commands and the query of a map that only this file calls. */
export interface LeaseCalls {
  /**
   * Sets and registers the key. Returns false if the key was taken over or exists despite `ifMissing`, or if
   * the lease is revoked.
   */
  readonly register: (
    key: string,
    value: unknown,
    lease: string,
    id: number,
    ifMissing: boolean,
  ) => Promise<boolean>
  /** Returns the revision of the last change to the lease's registrations, or `null` if it has expired. */
  readonly renew: (lease: string) => Promise<number | null>
  /** Deletes the keys of the lease, and refuses later claims. Returns whether registrations remain. */
  readonly revoke: (lease: string) => Promise<boolean>
  /** Removes a registration, and deletes its key unless the key was taken over. */
  readonly unregister: (lease: string, id: number) => Promise<void>
  readonly registrations: (lease: string, afterId?: number) => Promise<RegistrationPage>
}

export type Calls = LeaseCalls & { with(options: MachineCallOptions): LeaseCalls }

export interface Claim {
  /**
   * Sends the claim, and returns whether it holds its key. A claim that the cluster has already, or that has
   * ended, changes nothing.
   */
  send(options: { readonly ifMissing: boolean }): Promise<boolean>
  /** Ends the claim, and removes it from the cluster. Never rejects. */
  release(): Promise<void>
  /** Ends the claim without a command. */
  forget(): void
}

interface ClaimListener {
  /** The claim has expired or was taken over. After a rejection, the next renewal calls this again. */
  onLost(): Promise<void>
  /** The whole lease has ended. */
  onEnd(reason: unknown): void
}

/** The record of a claim that has not ended. {@link Claim} is the caller's handle for it. */
interface Entry extends ClaimListener {
  readonly id: number
  /** Resolves once no command `register` of the claim is in flight. A release must not overtake one. */
  sent: Promise<unknown>
}

/** How many lost claims `#reconcile` reports at a time. */
const maxConcurrentRestores = 250

/**
 * The claims of one process with one `ttlMs`. The renewals end with the last of them. A claim ends in one of
 * these ways:
 *
 * ```text
 * Cause                                  Method      Removed from the cluster by
 * -------------------------------------  ----------  ------------------------------------
 * `unregister`, a change or a takeover   `#release`  its release
 * A graceful stop                        `#revoke`   the revocation of the whole lease
 * The process can no longer call         `#endAll`   the expiry of the lease
 * Its call fails                         `#forget`   `#reconcile`, or the lease's expiry
 * ```
 */
export class SharedLease {
  readonly #calls: Calls
  readonly #context: ClientContext
  readonly #name: string
  readonly #renewal: Renewal
  readonly #entries = new Map<number, Entry>()
  #nextId = 1
  /**
   * The result of `renew` at the last successful `#reconcile`. While it stays the same, nothing has changed.
   */
  #reconciledRevision: number | null = null
  #isReconciling = false
  #revocation: Promise<void> | undefined

  constructor(calls: Calls, context: ClientContext, ttlMs: number, onEnd: () => void) {
    this.#calls = calls
    this.#context = context
    this.#name = leaseName(ttlMs, randomId(context))
    // This lease cannot pass to another process, so it keeps renewing through outages.
    const lease = { name: 'the registered keys', ttlMs, sentAt: context.clock.now(), isExclusive: false }
    this.#renewal = new Renewal(context, lease, (signal) => this.#renew(signal))

    const unsubscribe = context.beforeTasks(() => this.#revoke())
    const { signal } = this.#renewal
    signal.addEventListener('abort', () => {
      onEnd()
      unsubscribe()
      // If entries remain, the renewals have ended because the process can no longer make calls.
      this.#endAll((signal.reason as Error).cause)
    })
  }

  /** Adds a claim, which the caller then sends. */
  add(key: string, value: unknown, listener: ClaimListener): Claim {
    const entry: Entry = { ...listener, id: this.#nextId++, sent: Promise.resolve() }
    this.#entries.set(entry.id, entry)
    return {
      send: ({ ifMissing }) => {
        if (!this.#entries.has(entry.id)) return Promise.resolve(false)
        const isHeld = this.#calls.register(key, value, this.#name, entry.id, ifMissing)
        entry.sent = entry.sent.then(() => isHeld).catch(() => {})
        return isHeld
      },
      release: () => this.#release(entry),
      forget: () => this.#forget(entry),
    }
  }

  async #release(entry: Entry): Promise<void> {
    if (!this.#entries.has(entry.id)) return
    this.#forget(entry)
    // A stop may have no time for all pending releases, so it revokes the lease instead. The constructor's
    // listener is not enough, because it is removed with the last entry.
    const unsubscribe = this.#context.beforeTasks(() => this.#revoke())
    await entry.sent
    await retryUntilStop(this.#context, 'unregister()', () => this.#calls.unregister(this.#name, entry.id))
    unsubscribe()
  }

  /**
   * Ends all claims by revoking the lease. The high priority lets the command overtake queued claims and
   * releases. After one `revoke`, the cluster removes the remaining keys by itself. The command is repeated
   * only so that the stop waits until they are gone.
   */
  #revoke(): Promise<void> {
    if (this.#revocation !== undefined) return this.#revocation
    const calls = this.#calls.with({ priority: 'high' })
    const revoke = async (): Promise<void> => {
      let hasKeys = true
      while (hasKeys) hasKeys = await calls.revoke(this.#name)
    }
    this.#revocation = retryUntilStop(this.#context, 'the deletion of the registered keys', revoke)
    this.#endAll(stoppingError(this.#context))
    return this.#revocation
  }

  #endAll(reason: unknown): void {
    for (const entry of this.#entries.values()) {
      this.#forget(entry)
      entry.onEnd(reason)
    }
  }

  #forget({ id }: Entry): void {
    this.#entries.delete(id)
    if (this.#entries.size === 0) this.#renewal.end()
  }

  /** Always tells the `Renewal` to continue, because an expired lease is restored and not given up. */
  async #renew(signal: AbortSignal): Promise<true> {
    const revision = await this.#calls.with({ signal, priority: 'high' }).renew(this.#name)
    const isUnchanged = revision !== null && revision === this.#reconciledRevision
    if (isUnchanged || this.#isReconciling) return true

    // Restoring many keys may take longer than the lease, so the renewals do not wait for it.
    this.#isReconciling = true
    void this.#reconcile(signal)
      .then(() => (this.#reconciledRevision = revision))
      .catch((err: unknown) => {
        if (!signal.aborted)
          this.#context.log('warn', 'could not check or restore the registered keys; retrying', { err })
      })
      .finally(() => (this.#isReconciling = false))
    return true
  }

  /**
   * Compares the cluster's registrations of this lease with the claims. Releases those that only the cluster
   * has, and reports the claims that hold no key.
   */
  async #reconcile(signal: AbortSignal): Promise<void> {
    const calls = this.#calls.with({ signal })
    // Every claim counts as lost until a page lists it as holding its key.
    const lost = new Map(this.#entries)
    // A claim that is in flight would seem to have expired.
    await Promise.all(Array.from(lost.values(), ({ sent }) => sent))

    let page: RegistrationPage = []
    do {
      page = await calls.registrations(this.#name, page.at(-1)?.[0])
      const releases: Promise<void>[] = []
      for (const [id, isHeld] of page) {
        const entry = this.#entries.get(id)
        if (entry === undefined) releases.push(calls.unregister(this.#name, id))
        else if (isHeld) lost.delete(id)
        else lost.set(id, entry)
      }
      await Promise.all(releases)
    } while (page.length === registrationsPerPage)

    const remaining = [...lost.values()].filter(({ id }) => this.#entries.has(id))
    while (remaining.length > 0)
      await Promise.all(remaining.splice(0, maxConcurrentRestores).map((entry) => entry.onLost()))
  }
}
