/**
 * The specification of one machine of the application, as plain data that each committed entry changes at
 * once.
 */

import assert from 'node:assert/strict'
import { RefusedError } from 'quorate-raft/machines'
import {
  addedFields,
  faultyKey,
  initialKeys,
  maxAmount,
  migrationVersions,
  type Name,
  type Release,
  type TableName,
} from './application.ts'

/** The leader's release, the version in effect and the time, when an entry was evaluated. */
export interface Moment {
  readonly release: Release
  readonly version: number
  readonly now: number
  /** Whether the members have confirmed the version in the leader's term. */
  readonly isConfirmed: boolean
  /** The version of the latest migration that had committed. */
  readonly completed: number
  /** The first migration of all machines that had not. */
  readonly next: readonly [Name, number] | undefined
}

export type ChangeArguments = readonly [table: TableName, key: string, amount: number, afterMs: number | null]

export class Reference {
  readonly #name: Name
  readonly #versions: readonly number[]
  readonly #rows: Record<TableName, Map<string, number>>
  readonly #timers = new Map<string, { readonly dueAt: number; readonly failures: number }>()
  #added: Record<string, string> = {}
  #sum = 0
  #events = 0
  /** The latest version whose migration the rows have had. */
  #version = 1
  #isConverting = false
  #hasFailed = false

  /** @param version - that of the new cluster, whose initial state has had the migrations up to it */
  constructor(name: Name, version: number) {
    const rowsOf = (table: TableName) => new Map(Array.from(initialKeys[table], (key) => [key, 1]))
    this.#name = name
    this.#versions = migrationVersions[name]
    this.#rows = { accounts: rowsOf('accounts'), cards: rowsOf('cards') }
    while (this.#pending(version) !== undefined) this.#convert(version)
  }

  get version(): number {
    return this.#version
  }

  hasWork(version: number): boolean {
    return this.#pending(version) !== undefined || this.#timers.size > 0
  }

  data(moment: Moment): object {
    const rowsOf = (table: TableName) => [...this.#rows[table]].sort(([a], [b]) => (a < b ? -1 : 1))
    return {
      accounts: rowsOf('accounts'),
      cards: rowsOf('cards'),
      sum: this.#sum,
      added: Object.entries(this.#added).sort(([a], [b]) => (a < b ? -1 : 1)),
      events: this.#events,
      timers: [...this.#timers.keys()].sort(),
      failingTimers: [...this.#timers.values()].filter(({ failures }) => failures > 0).length,
      migration:
        this.#isConverting || this.#hasFailed || this.#isDue(moment) ? this.#pending(Infinity) : undefined,
      hasFailed: this.#hasFailed && !this.#isConverting,
    }
  }

  /** Returns whether the release lacks the code for the version of the rows. */
  isPaused({ release }: Moment): boolean {
    if (this.#version > release.version) return true
    return !release.isCompatible && this.#pending(release.version) !== undefined
  }

  /**
   * Returns whether commands and timers run. After a failure, that depends on whether the leader is about to
   * try again.
   */
  runs(moment: Moment): 'yes' | 'no' | 'maybe' {
    if (this.isPaused(moment) || this.#isConverting) return 'no'
    if (!this.#isDue(moment)) return 'yes'
    return this.#hasFailed ? 'maybe' : 'no'
  }

  query(): unknown {
    return [this.#sum, this.#version]
  }

  /** Returns the result, or the reason of the rejection. */
  change([table, key, amount, afterMs]: ChangeArguments, moment: Moment): unknown {
    if (amount > maxAmount(moment.release.version)) return 'invalid'
    if (amount < 0) return 'negative'
    this.#storeFields(moment)
    const result = this.#add(table, key, amount)
    if (amount === 0) this.#rows[table].delete(key)
    if (afterMs === null) this.#timers.delete(key)
    else this.#timers.set(key, { dueAt: moment.now + afterMs, failures: 0 })
    return [result, this.#version]
  }

  /** Returns the time of the first timer that has not failed. */
  firstDueAt(): number {
    return Math.min(...Array.from(this.#timers.values(), (one) => (one.failures > 0 ? Infinity : one.dueAt)))
  }

  fire(key: string, moment: Moment): void {
    const timer = this.#timers.get(key)
    assert(timer !== undefined && timer.dueAt <= moment.now, `The timer ${key} has fired, but was not due`)
    assert(this.runs(moment) !== 'no', `The timer ${key} has fired, although its machine must wait`)
    if (timer.failures === 0) assert.equal(timer.dueAt, this.firstDueAt(), 'A timer has fired out of order')
    else assert(this.firstDueAt() > moment.now, 'A retry has delayed another timer')
    if (moment.release.isFaulty && key === faultyKey) {
      const dueAt = moment.now + Math.min(16_000, 1000 * 2 ** timer.failures)
      this.#timers.set(key, { dueAt, failures: timer.failures + 1 })
    } else {
      this.#timers.delete(key)
      this.#storeFields(moment)
      this.#add('cards', key, 1)
    }
  }

  /**
   * A migration takes effect at its last step. The leader chooses the number of steps, so `outcome` is an
   * input.
   */
  migrate(outcome: unknown, moment: Moment): void {
    const { release, version, completed } = moment
    if (outcome === 'initialized') {
      assert(!this.isPaused(moment), 'A paused release has stored its fields')
      return this.#storeFields(moment)
    }

    const pending = this.#pending(Infinity) ?? 0
    const isRolledBack = pending > release.version && pending > completed
    if (isRolledBack && !this.#isConverting) this.#hasFailed = false
    this.#isConverting = outcome === 'staged'
    if (outcome === 'idle') return
    assert(this.#isDue(moment), 'A migration has run, but was not due')
    const mustWait = !moment.isConfirmed && pending > completed
    assert.equal(outcome instanceof RefusedError, mustWait, 'An attempt must wait for its confirmation')
    if (mustWait || outcome === 'staged') return
    const fails = release.isFaulty && Object.values(this.#rows).some((rows) => rows.has(faultyKey))
    assert.equal(outcome, fails ? 'failed' : 'published')
    this.#hasFailed = fails
    if (fails) return
    this.#convert(version)
    // No migration uses the new fields, so they are stored with the last one of the release.
    if (this.#pending(release.version) === undefined) this.#storeFields(moment)
  }

  #storeFields({ release }: Moment): void {
    this.#added = { ...addedFields(this.#name, release), ...this.#added }
  }

  #pending(version: number): number | undefined {
    return this.#versions.find((one) => one > this.#version && one <= version)
  }

  #isDue({ release, version, next }: Moment): boolean {
    return next?.[0] === this.#name && next[1] === this.#pending(Math.min(version, release.version))
  }

  #convert(version: number): void {
    this.#version = this.#pending(version)!
    for (const rows of Object.values(this.#rows))
      for (const [key, amount] of rows) rows.set(key, 10 * amount + this.#version)
    if (this.#version !== 4) return
    this.#timers.delete('a')
    this.#timers.set('c', { dueAt: 0, failures: 0 })
  }

  #add(table: TableName, key: string, amount: number): number {
    const result = (this.#rows[table].get(key) ?? 0) + amount
    this.#rows[table].set(key, result)
    this.#sum += amount
    this.#events++
    return result
  }
}
