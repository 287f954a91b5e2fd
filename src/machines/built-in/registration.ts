/**
 * The process's part of a map's `register`. map-leases.ts is the replicated part, and defines a registration,
 * a lease and a takeover. A **claim** is the command `register`, and a **release** the command `unregister`.
 *
 * The registrations of this process are the truth, and the cluster may deviate from them: a key expires while
 * the process is cut off, or a claim is applied although its call has failed. A renewal reveals that the
 * cluster's registrations have changed, and the process then **reconciles** them with its own.
 */

import { detached } from '../../common/async-context.ts'
import { settlesWithin } from '../../common/async.ts'
import { CommandRejectedError } from '../../common/errors.ts'
import { copyValue } from '../../common/plain-data.ts'
import type { ClientContext, MachineCallOptions } from '../api/client.ts'
import { leaseName, type RegistrationPage, registrationsPerPage } from './map-leases.ts'
import { randomId } from './random-id.ts'
import { defaultLeaseMs, Renewal } from './renewal.ts'
import { checkOptions, leaseTime } from './schemas.ts'
import { retryUntilStop, stoppingError } from './waiting.ts'

/** Options of a map's `register`. */
export interface RegisterOptions {
  /**
   * The key expires once the cluster has had a leader for this many milliseconds since the last renewal, from
   * 100 ms to one day.
   * @defaultValue 10,000
   */
  readonly ttlMs?: number | undefined
}

/** A key that lasts as long as this process. See `MapClient.register`. */
export interface Registration extends AsyncDisposable {
  /**
   * Aborted when the registration ends: by `unregister`, by a stop, or by a takeover of the key. After a
   * takeover, the reason is a `CommandRejectedError` (`taken-over`), and the abort follows the next renewal,
   * which is due four times per `ttlMs`. An expiry does not end the registration.
   */
  readonly signal: AbortSignal
  /**
   * Deletes the key, unless it was taken over. If the cluster is unreachable, the promise resolves after
   * `ttlMs`, and the deletion follows later. The method may be called again, and never rejects.
   */
  unregister(): Promise<void>
}

/** The commands and the query of a map that only this module calls. */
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
  /** Deletes the keys of the lease, and refuses later claims. Returns whether a removal is still due. */
  readonly revoke: (lease: string) => Promise<boolean>
  /** Removes a registration, and deletes its key unless the key was taken over. */
  readonly unregister: (lease: string, id: number) => Promise<void>
  readonly registrations: (lease: string, afterId?: number) => Promise<RegistrationPage>
}

type Calls = LeaseCalls & { with(options: MachineCallOptions): LeaseCalls }

/** A registration that has not ended. */
interface Entry {
  readonly id: number
  readonly key: string
  readonly value: unknown
  readonly controller: AbortController
  /** Resolves once the latest claim has settled. A release must not overtake that claim. */
  claimed: Promise<unknown>
}

const maxConcurrentRestores = 250

/** Returns the method `register` of one process. */
export function createRegister(
  calls: Calls,
  context: ClientContext,
): (key: string, value: unknown, options?: RegisterOptions) => Promise<Registration> {
  const leases = new Map<number, SharedLease>()
  return async (key, value, options = {}) => {
    checkOptions(options, { ttlMs: leaseTime })
    const { ttlMs = defaultLeaseMs } = options
    const copy = copyIfSupported(value)
    if (context.isStopping()) throw stoppingError(context)
    // The renewals outlive this call, and must not keep its async context.
    const lease =
      leases.get(ttlMs) ?? detached(() => new SharedLease(calls, context, ttlMs, () => leases.delete(ttlMs)))
    leases.set(ttlMs, lease)
    return lease.register(key, copy)
  }
}

/**
 * The registrations of one process with one `ttlMs`. The renewals end with the last of them. A registration
 * ends in one of these ways:
 *
 * ```text
 * Cause                                Method       Removed from the cluster by
 * -----------------------------------  -----------  ------------------------------------
 * `unregister`, or a takeover          `#end`       its release
 * A graceful stop                      `#revoke`    the revocation of the whole lease
 * The process can no longer call       `#abortAll`  the expiry of the lease
 * Its first claim fails                `#forget`    `#reconcile`, or the lease's expiry
 * ```
 */
class SharedLease {
  readonly #calls: Calls
  readonly #context: ClientContext
  readonly #ttlMs: number
  readonly #name: string
  readonly #renewal: Renewal
  readonly #entries = new Map<number, Entry>()
  #nextId = 1
  /** The result of `renew` that caused the last successful `#reconcile`. The same result needs no other. */
  #reconciledRevision: number | null = null
  #isReconciling = false
  #revocation: Promise<void> | undefined

  constructor(calls: Calls, context: ClientContext, ttlMs: number, onEnd: () => void) {
    this.#calls = calls
    this.#context = context
    this.#ttlMs = ttlMs
    this.#name = leaseName(ttlMs, randomId(context))
    const lease = { name: 'the registered keys', ttlMs, sentAt: context.clock.now(), isExclusive: false }
    this.#renewal = new Renewal(context, lease, (signal) => this.#renew(signal))

    const unsubscribe = context.beforeStop(() => this.#revoke())
    const { signal } = this.#renewal
    signal.addEventListener('abort', () => {
      onEnd()
      unsubscribe()
      // If entries remain, the renewals have ended because the process can no longer make calls.
      this.#abortAll((signal.reason as Error).cause)
    })
  }

  async register(key: string, value: unknown): Promise<Registration> {
    const controller = new AbortController()
    const entry = { id: this.#nextId++, key, value, controller, claimed: Promise.resolve() }
    this.#entries.set(entry.id, entry)
    try {
      // The first claim is declined only if the revocation at a stop has passed it.
      if (!(await this.#claim(entry, { ifMissing: false }))) throw stoppingError(this.#context)
    } catch (error) {
      this.#forget(entry)
      throw error
    }

    let ended: Promise<unknown> | undefined
    const unregister = async (): Promise<void> => {
      await settlesWithin(this.#context.clock, this.#ttlMs, (ended ??= this.#end(entry)))
    }
    return { signal: controller.signal, unregister, [Symbol.asyncDispose]: unregister }
  }

  /** Returns whether the registration holds its key. */
  #claim(entry: Entry, { ifMissing }: { ifMissing: boolean }): Promise<boolean> {
    const isHeld = this.#calls.register(entry.key, entry.value, this.#name, entry.id, ifMissing)
    entry.claimed = isHeld.catch(() => {})
    return isHeld
  }

  /** Sets the key of an expired registration again. A key that exists counts as a takeover. */
  async #restore(entry: Entry): Promise<void> {
    if (!this.#entries.has(entry.id)) return
    if (!(await this.#claim(entry, { ifMissing: true }))) void this.#end(entry, takenOverError())
  }

  /** Ends a registration, and removes it from the cluster. */
  async #end(entry: Entry, reason?: unknown): Promise<void> {
    if (!this.#entries.has(entry.id)) return
    this.#forget(entry)
    const context = this.#context
    const release = (): Promise<void> => this.#calls.unregister(this.#name, entry.id)
    const released = entry.claimed.then(() => retryUntilStop(context, 'unregister()', release))
    // A stop may have no time for all pending releases, so it revokes the lease instead. The constructor's
    // listener is not enough, because it is removed with the last entry.
    const unsubscribe = context.beforeStop(() => this.#revoke())
    entry.controller.abort(reason)
    await released
    unsubscribe()
  }

  /**
   * Ends all registrations. The high priority lets the command pass queued claims and releases. Once it is
   * applied, the cluster removes the keys by itself; it is repeated so that the stop waits for that.
   */
  #revoke(): Promise<void> {
    if (this.#revocation !== undefined) return this.#revocation
    const calls = this.#calls.with({ priority: 'high' })
    const revoke = async (): Promise<void> => {
      let hasKeys = true
      while (hasKeys) hasKeys = await calls.revoke(this.#name)
    }
    this.#revocation = retryUntilStop(this.#context, 'the deletion of the registered keys', revoke)
    this.#abortAll(stoppingError(this.#context))
    return this.#revocation
  }

  #abortAll(reason: unknown): void {
    for (const entry of this.#entries.values()) {
      this.#forget(entry)
      entry.controller.abort(reason)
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
   * Compares the cluster's registrations of this lease with those of this process. Releases those that only
   * the cluster has, ends those that were taken over, and restores those that the cluster lacks.
   */
  async #reconcile(signal: AbortSignal): Promise<void> {
    const calls = this.#calls.with({ signal })
    /** The entries that the cluster has not listed so far. */
    const missing = new Map(this.#entries)
    // A registration whose claim is in flight would seem to have expired.
    await Promise.all(Array.from(missing.values(), ({ claimed }) => claimed))

    let page: RegistrationPage = []
    do {
      page = await calls.registrations(this.#name, page.at(-1)?.[0])
      const releases: Promise<void>[] = []
      for (const [id, isHeld] of page) {
        missing.delete(id)
        const entry = this.#entries.get(id)
        if (entry === undefined) releases.push(calls.unregister(this.#name, id))
        else if (!isHeld) void this.#end(entry, takenOverError())
      }
      await Promise.all(releases)
    } while (page.length === registrationsPerPage)

    const expired = [...missing.values()]
    while (expired.length > 0)
      await Promise.all(expired.splice(0, maxConcurrentRestores).map((entry) => this.#restore(entry)))
  }
}

/** Returns an unsupported value as it is, so that the schema of the call reports it. */
function copyIfSupported(value: unknown): unknown {
  try {
    return copyValue(value)
  } catch {
    return value
  }
}

function takenOverError(): Error {
  const message = 'The registration has ended, because a later write, deletion or registration took its key'
  return new CommandRejectedError('taken-over', { message })
}
