/**
 * A leader without a network, which evaluates entries against its draft and applies them later. Their
 * outcomes and the applied data are compared with those of the reference, which runs the committed entries
 * one after the other.
 */

import assert from 'node:assert/strict'
import { CommandRejectedError, RefusedError, UsageError } from 'quorate-raft/machines'
import type { Draft, EffectResult } from '../../../src/cluster/api/effects.ts'
import type { ApplyContext } from '../../../src/common/api/state-machine.ts'
import { systemClock } from '../../../src/common/time/clock.ts'
import type { MachineCall } from '../../../src/machines/api/call.ts'
import type { Table } from '../../../src/machines/data/table.ts'
import { MachineSet } from '../../../src/machines/machine-set.ts'
import { resultOf } from '../../../src/machines/replica/effect.ts'
import { statusOf } from '../../../src/machines/replica/status.ts'
import {
  machinesOf,
  maxEffectBytes,
  migrationVersions,
  type Name,
  names,
  type Release,
  shapeAt,
  type TableName,
} from './application.ts'
import { type ChangeArguments, type Moment, Reference } from './reference.ts'

const limits = {
  clock: { ...systemClock, now: () => 0 },
  maxEffectBytes,
  maxDataBytes: Infinity,
  maxCommandMs: Infinity,
}

class Replica extends MachineSet {
  /** Returns the counterpart of {@link Reference.data}. */
  data(name: Name): object {
    const instance = this.replica.instances.get(name)!
    const transaction = instance.begin(instance.view(this.replica.upgrade.activeVersion))
    const rowsOf = (table: TableName) =>
      Array.from(transaction.state[table] as Table<{ amount: number }>, ([key, { amount }]) => [key, amount])
    const { migration, failingTimers } = statusOf(instance)
    return {
      accounts: rowsOf('accounts'),
      cards: rowsOf('cards'),
      sum: transaction.state['sum'],
      added: Object.entries(instance.begin(instance.store).state).filter(([field]) =>
        field.startsWith('added'),
      ),
      events: instance.history.last,
      timers: [...transaction.table('timers').keys()],
      failingTimers: failingTimers?.count ?? 0,
      migration: migration?.version,
      hasFailed: typeof migration?.failure === 'string',
    }
  }
}

/** An entry that has been evaluated, and has not committed. */
interface Entry {
  readonly context: ApplyContext
  /** A refusal is not in a real log, but it must be right at the same point. */
  readonly effect: Uint8Array | RefusedError | 'invalid'
  readonly check: (outcome: unknown) => void
}

export class System {
  readonly #references: Record<Name, Reference>
  #moment: Moment
  #leader: Replica
  #draft: Draft
  #inFlight: Entry[] = []
  #timerCalls: [Name, string][] = []
  #term = 1
  #revision = 0

  constructor(release: Release) {
    const { version } = release
    this.#references = { bank: new Reference('bank', version), shop: new Reference('shop', version) }
    this.#moment = { release, version, now: 0, isConfirmed: false, completed: version, next: undefined }
    this.#leader = this.#createReplica()
    this.#draft = this.#leader['quorate:integration'].effects!.draft(limits)
    this.#setVersion(version)
    this.#leader['quorate:integration'].effects!.upgrade.require(version)
    // This stores the initial values.
    for (const name of names) this.migrate(name)
    this.commit()
  }

  wait(ms: number): void {
    this.#moment = { ...this.#moment, now: this.#moment.now + ms }
  }

  change(name: Name, args: ChangeArguments): void {
    const [reference, moment] = [this.#references[name], this.#moment]
    this.#evaluate([name, 'change', ...args], (outcome) => {
      const isRefused = outcome instanceof RefusedError
      assert.notEqual(reference.runs(moment), isRefused ? 'yes' : 'no', `Whether ${name} runs is wrong`)
      if (!isRefused) assert.deepEqual(outcome, reference.change(args, moment))
    })
  }

  query(name: Name): void {
    const reference = this.#references[name]
    const read = () => this.#leader.query([name, 'sum'], this.#moment)
    if (reference.isPaused(this.#moment)) assert.throws(read, RefusedError)
    else assert.deepEqual(read(), reference.query())
  }

  fireTimers(): void {
    const moment = this.#moment
    const calls: [Name, string][] = []
    this.#timerCalls = calls
    this.#evaluate([], (count) => {
      const isDue = (one: Reference) => one.runs(moment) === 'yes' && one.firstDueAt() <= moment.now
      assert(count !== 0 || !Object.values(this.#references).some(isDue), 'A due timer has not fired')
      // The handler may also have run for a timer whose effect did not fit.
      for (const [name, key] of calls.slice(0, count as number)) this.#references[name].fire(key, moment)
    })
  }

  migrate(name: Name): void {
    const moment = this.#moment
    this.#evaluate([name], (outcome) => this.#references[name].migrate(outcome, moment))
  }

  convert(rounds: number): void {
    for (let round = 0; round < rounds; round++) {
      for (const name of names) this.migrate(name)
      this.commit()
    }
  }

  commit(count = Infinity): void {
    for (const { context, effect, check } of this.#inFlight.splice(0, count)) {
      if (effect instanceof RefusedError || effect === 'invalid') check(effect)
      else {
        assert(effect.length <= maxEffectBytes, 'An effect is too large')
        check(apply(this.#leader, effect, context))
      }
    }
    const [next] = names
      .flatMap((name) => migrationVersions[name].map((version) => [name, version] as const))
      .filter(([name, version]) => version > this.#references[name].version)
      .sort((a, b) => a[1] - b[1])
    const completed = Math.max(...names.map((name) => this.#references[name].version))
    this.#moment = { ...this.#moment, completed, next }
  }

  /** Starts a new term, in which the entries in flight are lost. */
  changeLeader(): void {
    this.#inFlight = []
    this.#term++
    this.#moment = { ...this.#moment, isConfirmed: false }
    this.#draft = this.#leader['quorate:integration'].effects!.draft(limits)
  }

  /**
   * Replaces the leader with a process that has its snapshot. A release that lacks a completed migration
   * stands for a member that was rolled back just before the completion.
   */
  async deploy(release: Release): Promise<void> {
    const former = this.#leader
    this.#moment = { ...this.#moment, release }
    this.#leader = this.#createReplica()
    await this.#leader.restoreFrom(former.snapshot().serialize() as AsyncIterable<Uint8Array>, this.#moment)
    assert.equal(this.#leader.checksum(), former.checksum())
    this.changeLeader()
  }

  /**
   * Reverts the version like a leader whose oldest member runs `reported`. The entries in flight precede
   * that.
   */
  revert(reported: number): void {
    const confirmed = this.#leader['quorate:integration'].effects!.upgrade.confirmedVersion(this.#term)
    this.commit()
    this.#setVersion(Math.max(this.#moment.completed, Math.min(confirmed, reported)))
  }

  /** All members confirm the leader's version. */
  activate(): void {
    const { version } = this.#leader
    this.commit()
    this.revert(version)
    if (version <= this.#moment.version) return
    this.#moment = { ...this.#moment, isConfirmed: true }
    this.#setVersion(version)
  }

  /** The earliest release that has all completed migrations must serve all data. */
  async rollBack(): Promise<void> {
    const version = this.#moment.completed
    await this.deploy({ version, isCompatible: false, isFaulty: false })
    // If the machines share the version, one of them may still need its migration.
    for (const name of names.filter((one) => this.#references[one].version === shapeAt(one, version))) {
      this.query(name)
      // The leader may have to store its initial values before it discards an unfinished migration.
      this.migrate(name)
      this.migrate(name)
      this.commit()
      assert.equal(this.#references[name].runs(this.#moment), 'yes', `${name} does not run after a rollback`)
      this.change(name, ['accounts', 'b', 1, null])
    }
    this.compare()
  }

  /** With a correct release, every migration must end and every timer must fire. */
  async settle(): Promise<void> {
    this.commit()
    const { release } = this.#moment
    const version = Math.max(release.version, this.#moment.version)
    if (release.isFaulty || release.version < version)
      await this.deploy({ ...release, version, isFaulty: false })
    this.activate()
    this.wait(60_000)
    for (let round = 0; ; round++) {
      const pending = names.filter((name) => this.#references[name].hasWork(version))
      if (pending.length === 0) return this.compare()
      assert(round < 30, 'A migration or a timer makes no progress')
      for (const name of pending) this.migrate(name)
      this.fireTimers()
      this.commit()
    }
  }

  compare(): void {
    assert.equal(this.#leader['quorate:integration'].effects!.upgrade.requiredVersion, this.#moment.completed)
    for (const name of names)
      assert.equal(
        JSON.stringify(this.#leader.data(name)),
        JSON.stringify(this.#references[name].data(this.#moment)),
      )
  }

  #setVersion(version: number): void {
    this.#moment = { ...this.#moment, version }
    this.#leader.migrate({ version, term: this.#term })
  }

  #createReplica(): Replica {
    return new Replica(machinesOf(this.#moment.release, (...call) => this.#timerCalls.push(call)))
  }

  #evaluate(call: MachineCall, check: Entry['check']): void {
    const { version, now } = this.#moment
    const context = { term: this.#term, revision: ++this.#revision, version, elapsed: now, timestamp: now }
    try {
      this.#inFlight.push({ context, effect: this.#draft.evaluate(call, context), check })
    } catch (error) {
      if (!(error instanceof RefusedError || error instanceof UsageError)) throw error
      this.#inFlight.push({ context, effect: error instanceof RefusedError ? error : 'invalid', check })
    }
  }
}

/** Returns the result, or the reason of the rejection. */
function apply(replica: Replica, effect: Uint8Array, context: ApplyContext): unknown {
  try {
    return resultOf(replica['quorate:integration'].effects!.apply(effect, context) as EffectResult)
  } catch (error) {
    if (error instanceof CommandRejectedError) return error.reason
    throw error
  }
}
