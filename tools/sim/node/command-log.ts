/**
 * The commands that one cluster has applied, in order, with their results and the states between them.
 *
 * The log is a candidate linearization, so no search is needed. The history is linearizable if this order
 * respects real time, and a sequential model returns the same results for it.
 */

import { CommandRejectedError, HandlerError } from '../../../src/common/api/errors.ts'
import { type ApplyContext, isDurable } from '../../../src/common/api/state-machine.ts'
import type { EntryId, LogIndex } from '../../../src/core/types.ts'
import type { MachineCall } from '../../../src/machines/api/call.ts'
import type { Machines } from '../../../src/machines/api/definition.ts'
import { decodeEffect } from '../../../src/machines/replica/effect.ts'
import { type Application, codec, execute, type Machine } from './application.ts'
import { Database } from './database.ts'
import { describe, excerpt, showDifference } from './describe.ts'
import { type Evaluated, withInputs } from './machines/evaluations.ts'
import { checkFence, isLockLost } from './machines/fence-checks.ts'
import { MapChecks, recordedDowntimes, returnedKeys, withoutRemainingTime } from './machines/map-checks.ts'
import { isQuotaFailure } from './machines/quota.ts'
import { type EmittedEvents, SerialModel } from './machines/serial-model.ts'
import type { World } from './world.ts'

/** A command of a client. Retries in a session share the id. */
export interface TaggedCommand {
  readonly id: number
  /** The output of the application's codec. */
  readonly bytes: Uint8Array
}

/** A command that a replica applies. */
export interface ExecutedCommand extends TaggedCommand {
  /** Set with machines, whose replicas apply the effect that a leader has computed. */
  readonly evaluated?: Evaluated | undefined
}

/** A state machine instance on a node. */
export interface Source {
  readonly node: number
  /** Whether it has restored a snapshot that includes commands. */
  readonly isRestored: boolean
  readonly release: Application
  /** The `machines` option of the release, if it has one. */
  readonly machines?: Machines | undefined
}

interface Observation extends Source {
  readonly text: string
}

/** The context of a command, with the index of its entry. */
export type EntryContext = ApplyContext & EntryId

interface AppliedCommand extends ExecutedCommand, EntryContext {
  readonly result: Observation
  /**
   * Whether the result is a `HandlerError` or `lock-lost`. Such an attempt counts as not applied, so it may
   * be repeated.
   */
  readonly hasFailed: boolean
  /** The events of machines, on the replica that applied the command first. */
  readonly events: EmittedEvents | undefined
}

interface ServedQuery {
  readonly query: unknown
  readonly result: Observation
  readonly servedAt: number
  /** The keys that a query of a map has returned. */
  readonly keys: readonly string[] | null
}

/**
 * Describing a state costs time, so a state of this many characters is compared only after every second
 * command.
 */
const charactersPerCommand = 4000

/** A position is the number of commands that a state machine has applied. */
export class CommandLog {
  readonly #world: World
  readonly #app: Application
  #commands: AppliedCommand[] = []
  /** The position after the first execution of each command, by id. */
  readonly #positions = new Map<number, number>()
  /**
   * The commands with an idempotency key. `Deduplication` decides whether one of them may be executed again.
   */
  readonly keyed: Set<number> = new Set()
  readonly #refused = new Map<number, string>()
  readonly #failed = new Set<number>()
  /** The states of the previous release are kept apart, because its state machine may have other fields. */
  readonly #states = new Map<number, Observation>()
  readonly #previousStates = new Map<number, Observation>()
  readonly #queries = new Map<number, ServedQuery[]>()
  #nextComparedPosition = 0
  /** The highest position that a completed call has observed. */
  observed = 0

  constructor(world: World, app: Application) {
    this.#world = world
    this.#app = app
  }

  get all(): readonly (TaggedCommand & EntryContext)[] {
    return this.#commands
  }

  /** The revision of the last command that was executed. */
  get lastRevision(): number {
    return this.#commands.at(-1)?.revision ?? 0
  }

  get hasLastFailed(): boolean {
    return this.#commands.at(-1)?.hasFailed ?? false
  }

  /** Starts this log with the commands of `parent` whose entries it contains. */
  inherit(parent: CommandLog, contains: (entry: EntryId) => boolean): void {
    this.#commands = parent.#commands.filter(contains)
    for (const [i, { id, hasFailed }] of this.#commands.entries())
      if (id >= 0 && !hasFailed && !this.#positions.has(id)) this.#positions.set(id, i + 1)
    for (const id of parent.keyed) this.keyed.add(id)
    for (const [position, state] of parent.#states)
      if (position <= this.#commands.length) this.#states.set(position, state)
    for (const [position, state] of parent.#previousStates)
      if (position <= this.#commands.length) this.#previousStates.set(position, state)
  }

  /** Checks the version that a method receives with the state at `position`. */
  checkVersion(node: number, method: string, position: number, version: number): void {
    if (position > this.#commands.length || version === this.versionAt(position)) return
    const problem = `node ${node} called ${method}() with version ${version} instead of ${this.versionAt(position)}`
    this.#world.violated('Versions', `${problem} ${this.#describePosition(position)}`)
  }

  /** Checks that a replica at `position` may apply a command next. */
  willApply(node: number, position: number, { id }: TaggedCommand, context: EntryContext): void {
    const { index, revision, timestamp } = context
    const known = this.#commands[position]
    if (known !== undefined) {
      if (known.id === id && known.index === index) {
        if (known.revision !== revision)
          this.#world.violated(
            'UniqueIdentifiers',
            `command #${id} has the revision ${revision} on node ${node}, but ${known.revision} on node ${known.result.node}`,
          )
        if (known.timestamp === timestamp) return
        const problem = `the command at index ${index} has the timestamp ${timestamp} on node ${node}, but ${known.timestamp} on node ${known.result.node}`
        this.#world.violated('Timestamps', problem)
      }
      const problem = `node ${node} applied command #${id} at index ${index}, where node ${known.result.node} applied command #${known.id} at index ${known.index}`
      this.#world.violated('StateMachineSafety', problem)
    }
    const previous = this.#commands[position - 1]
    if (!(revision > (previous?.revision ?? 0)))
      this.#world.violated(
        'UniqueIdentifiers',
        `command #${id} has the revision ${revision}, after ${previous?.revision}`,
      )
    this.#world.identifiers.applied(revision, index)
    this.#world.clocks.stamped(index, timestamp, previous?.timestamp)
    const earlier = this.#commands[(this.#positions.get(id) ?? 0) - 1]
    if (earlier !== undefined && !this.keyed.has(id))
      this.#world.violated(
        'AtMostOnce',
        `command #${id} was applied at index ${earlier.index} and again at ${index}`,
      )
  }

  /** Records or compares the result of a command and the state after it. `position` includes the command. */
  applied(
    source: Source,
    position: number,
    command: Omit<AppliedCommand, 'result' | 'hasFailed'>,
    result: unknown,
    machine: Machine,
  ): void {
    const observation = { ...source, text: describe(result) }
    const known = this.#commands[position - 1]
    const hasFailed = result instanceof HandlerError || isLockLost(result)
    if (known === undefined) this.#append({ ...command, result: observation, hasFailed })
    else if (known.result.text !== observation.text) {
      const problem = `two replicas returned different results for ${this.#describeCommand(position)}`
      this.#diverged(problem, known.result, observation)
    }
    if (
      this.#statesOf(source).has(position) ||
      (known === undefined && position >= this.#nextComparedPosition)
    )
      this.compareState(source, position, machine)
  }

  #append(command: AppliedCommand): void {
    const { id, index, hasFailed } = command
    const position = this.#commands.push(command)
    if (hasFailed) return void this.#failed.add(id)
    // A version of machines may take effect several times. `checkVersion` checks the sequence.
    if (id < 0) return
    const refusal = this.#refused.get(id)
    if (refusal !== undefined) this.#refusedButApplied(id, index, refusal)
    if (this.#failed.has(id)) this.#world.cover('retry applied after an exception')
    if (this.#positions.has(id)) this.#world.cover('retry applied after the eviction of its key')
    else this.#positions.set(id, position)
  }

  /** Records the state at `position`, or compares it with the recorded one. */
  compareState(source: Source, position: number, machine: Machine): void {
    const observation = { ...source, text: this.#describeState(machine) }
    const known = this.#statesOf(source).get(position)
    if (known === undefined) {
      this.#statesOf(source).set(position, observation)
      this.#nextComparedPosition = position + observation.text.length / charactersPerCommand
    } else if (known.text !== observation.text) {
      const problem = `two replicas have different states ${this.#describePosition(position)}`
      this.#diverged(problem, known, observation)
    }
  }

  /** Compares a restored state with the state at the time of the snapshot. */
  restored(source: Source, position: number, machine: Machine): void {
    const { node } = source
    const known = this.#statesOf(source).get(position)
    if (!this.#states.has(position) && !this.#previousStates.has(position))
      this.#world.violated('ClusterIsolation', `node ${node} restored a snapshot that its cluster never took`)
    if (known === undefined) {
      this.#world.cover('snapshot of another release restored')
      return this.compareState(source, position, machine)
    }
    const text = this.#describeState(machine)
    if (text === known.text) return
    this.#world.violated(
      'CompleteSnapshot',
      `restoring the snapshot taken ${this.#describePosition(position)} did not reproduce the state` +
        showDifference(['at snapshot()', known.text], [`after restore() on node ${node}`, text]),
    )
  }

  /**
   * Compares the state that a restarted node found in its database with the state at the time of the commit.
   */
  resumed(source: Source, position: number, machine: Machine): void {
    const { node } = source
    const known = this.#statesOf(source).get(position)
    const text = this.#describeState(machine)
    if (known === undefined || text === known.text) return
    this.#world.violated(
      'DurableState',
      `node ${node} resumed from a database that lacks the state ${this.#describePosition(position)}` +
        showDifference(['at commit()', known.text], ['after the restart', text]),
    )
  }

  /** Records a refusal, after which the command must never be applied. */
  refused(id: number, message: string): void {
    this.#refused.set(id, message)
    const command = this.#commands[(this.#positions.get(id) ?? 0) - 1]
    if (command !== undefined) this.#refusedButApplied(id, command.index, message)
  }

  /**
   * Checks a successful proposal, and returns the position after its command.
   * @param floor - the value of `observed` when the command was first proposed
   */
  proposed(node: number, id: number, result: unknown, floor: number): number {
    const text = describe(result)
    let position = this.#positions.get(id) ?? 0
    // After the eviction of its key, the command may have been executed again with another result.
    if (this.keyed.has(id) && this.#commands[position - 1]?.result.text !== text)
      position = this.#commands.findIndex((one) => one.id === id && one.result.text === text) + 1 || position
    const command = this.#commands[position - 1]
    if (command === undefined)
      this.#world.violated(
        'Linearizability',
        `node ${node} acknowledged command #${id}, which was never applied`,
      )
    if (position <= floor)
      this.#world.violated(
        'Linearizability',
        `command #${id} precedes a command that completed before it began`,
      )
    if (text !== command.result.text)
      this.#world.violated(
        'Linearizability',
        `the caller received a wrong result for ${this.#describeCommand(position)}` +
          showDifference(['apply() returned', command.result.text], [`node ${node} returned`, text]),
      )
    this.observed = Math.max(this.observed, position)
    return position
  }

  /** Returns the context in which a command was applied. */
  contextOf(id: number): EntryContext {
    return this.#commands[(this.#positions.get(id) as number) - 1] as AppliedCommand
  }

  /** Checks that a query ran on a state that is recent enough. */
  reading(node: number, position: number, floor: number): void {
    if (position < floor)
      this.#world.violated(
        'Linearizability',
        `node ${node} served a stale read: it lacked ${this.#describeCommand(floor)}, which a completed call had observed before the read began`,
      )
  }

  /** Records the result of a query for `checkModel`. */
  queried(source: Source, position: number, query: unknown, result: unknown): void {
    this.observed = Math.max(this.observed, position)
    const queries = this.#queries.get(position) ?? []
    const keys = source.machines === undefined ? null : returnedKeys(query as MachineCall, result)
    const compared = keys === null ? result : withoutRemainingTime(query as MachineCall, result)
    queries.push({
      query,
      result: { ...source, text: describe(compared) },
      servedAt: this.#world.time.now,
      keys,
    })
    this.#queries.set(position, queries)
  }

  /** Runs all commands and queries on a new state machine, and compares the results. */
  async checkModel(): Promise<void> {
    const model = this.#app.stateMachine(new Database().open())
    if (isDurable(model)) await model.load()
    const mapChecks = new MapChecks(this.#world)
    await this.#compareWith(model, mapChecks)
    this.#checkSerialModel(mapChecks)
  }

  /**
   * Runs each command of machines with the release that evaluated it, and compares its result, events, rows
   * and timers.
   */
  #checkSerialModel(mapChecks: MapChecks): void {
    const model = new SerialModel()
    for (const [i, command] of this.#commands.entries()) {
      const { bytes, evaluated, result, events, revision, term, timestamp, elapsed, version } = command
      if (result.machines === undefined || events === undefined) return
      mapChecks.checkOmissions(i)
      const compare = (what: string, expected: unknown, { node, text }: Observation): void => {
        if (describe(expected) === text) return
        this.#world.violated(
          'SerialExecution',
          `a serial execution gives ${what} ${this.#describeCommand(i + 1)}` +
            showDifference(['model', describe(expected)], [`node ${node}`, text]),
        )
      }
      const entry = { revision, term, timestamp, elapsed, version }
      let expected: ReturnType<SerialModel['apply']> = { result: undefined, events: new Map() }
      if (evaluated !== undefined) {
        const call = codec.decode(bytes) as MachineCall
        const [outcome, ...changes] = decodeEffect(evaluated.effect)
        const choices = {
          outcome,
          machines: changes.map(([name]) => name),
          downtimes: recordedDowntimes(changes),
          downtimeChanges: changes.filter(([, , writes]) => writes.every(([table]) => table === 'meta'))
            .length,
          requiredVersion: evaluated.requiredVersion,
          exceedsQuota: outcome === '"failed"' && isQuotaFailure(JSON.stringify(changes)),
        }
        const failure = typeof outcome === 'object' && 'reason' in outcome ? outcome.reason : null
        const isFencedOff = failure === 'lock-lost'
        checkFence(this.#world, call, isFencedOff, () => model.data(evaluated.machines, version))
        if (isFencedOff) continue
        if (failure === 'too-large' && model.lacksInitialValues(evaluated.machines, call[0] as string)) {
          this.#world.exempt('releases: command too large with the initial values')
          continue
        }
        mapChecks.begin(evaluated.evaluatedAt, choices.downtimes)
        expected = withInputs(evaluated, () => model.apply(evaluated.machines, call, entry, choices))
        mapChecks.step(call, entry, expected.result, expected.events)
      }
      compare('another result for', expected.result, result)
      // A history may retain only the last event of a command. The state has the number of all events.
      const retained = Array.from(
        expected.events,
        ([name, all]) => [name, all.slice(-(events.get(name)?.length ?? 1))] as const,
      )
      compare('other events for', new Map(retained), { ...result, text: describe(events) })
      for (const state of [this.#states.get(i + 1), this.#previousStates.get(i + 1)])
        if (state?.machines !== undefined)
          compare('another state after', model.data(state.machines, version), state)
    }
    mapChecks.checkOmissions(this.#commands.length)
  }

  async #compareWith(model: Machine, mapChecks: MapChecks): Promise<void> {
    const compare = (what: () => string, actual: Observation, expected: unknown): void => {
      const text = describe(expected)
      if (text === actual.text) return
      this.#world.violated(
        'Linearizability',
        `the model disagrees about the result of ${what()}` +
          showDifference(['model', text], [`node ${actual.node}`, actual.text]),
      )
    }
    for (let position = 0; position <= this.#commands.length; position++) {
      const command = this.#commands[position - 1]
      if (command !== undefined)
        compare(() => this.#describeCommand(position), command.result, await this.#apply(model, command))
      const context = { version: this.versionAt(position) }
      for (const { query, result, servedAt, keys } of this.#queries.get(position) ?? []) {
        // A release of machines may change what a query returns.
        if (result.machines !== undefined && result.release !== this.#app) {
          this.#world.exempt('releases: query of the previous release not compared')
          continue
        }
        const what = (): string => `the query ${excerpt(describe(query))} ${this.#describePosition(position)}`
        let expected: unknown = await model.query?.(query, context)
        if (keys !== null) {
          expected = mapChecks.omit(query as MachineCall, expected, keys, position, servedAt)
          expected = withoutRemainingTime(query as MachineCall, expected)
        }
        compare(what, result, expected)
      }
    }
  }

  #diverged(problem: string, a: Observation, b: Observation): never {
    const label = ({ node, isRestored }: Source): string =>
      `node ${node}${isRestored ? ', restored from a snapshot' : ''}`
    this.#world.violated(
      'DeterministicApply',
      problem + showDifference([label(a), a.text], [label(b), b.text]),
    )
  }

  /** Returns the result of a command, or its rejection. */
  async #apply(
    machine: Machine,
    { id, bytes, evaluated, index, revision, term, timestamp, elapsed, version }: AppliedCommand,
  ): Promise<unknown> {
    const durable = isDurable(machine) ? machine : null
    await durable?.begin()
    let result: unknown
    try {
      result = await execute(
        machine,
        { id, bytes, evaluated },
        { revision, term, timestamp, elapsed, version },
      )
    } catch (error) {
      if (!(error instanceof CommandRejectedError || error instanceof HandlerError || isLockLost(error)))
        throw error
      result = error
    }
    await durable?.commit(new Map(), index)
    return result
  }

  #statesOf({ release }: Source): Map<number, Observation> {
    return release === this.#app ? this.#states : this.#previousStates
  }

  versionAt(position: number): number {
    return this.#commands[position - 1]?.version ?? 1
  }

  #describeState(machine: Machine): string {
    return describe(this.#app.state?.(machine) ?? machine)
  }

  #describeCommand(position: number): string {
    const { id, bytes, index } = this.#commands[position - 1] as AppliedCommand
    if (id < 0) return `the migration to version ${-id} at index ${index}`
    return `the command at index ${index}, ${excerpt(describe(codec.decode(bytes)))}`
  }

  #describePosition(position: number): string {
    return position === 0 ? 'before the first command' : `after ${this.#describeCommand(position)}`
  }

  #refusedButApplied(id: number, index: LogIndex, refusal: string): never {
    const problem = `command #${id} was applied at index ${index}, but its caller was told: ${refusal}`
    this.#world.violated('RefusedNeverApplied', problem)
  }
}
