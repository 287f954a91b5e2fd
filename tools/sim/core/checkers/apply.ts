import type { ConfState, Entry, LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { Ledger } from '../../common/checkers/ledger.ts'
import type { ApplyResult, SimStateMachine } from '../env/state-machine.ts'
import type { CheckerContext } from './context.ts'

/** Checks that replicas apply the same entries, each command at most once, and that snapshots match. */
export class ApplyChecker {
  readonly #context: CheckerContext
  readonly #ledger: Ledger
  /** The state digest at each index, recorded by the first node to apply it. */
  readonly #digests = new Map<LogIndex, number>()
  readonly #configs = new Map<LogIndex, string>()
  /** The indexes of `#configs`, ascending. */
  readonly #changes: LogIndex[] = []
  /** The index at which each command took effect. */
  readonly #commandIndexes = new Map<number, LogIndex>()
  readonly #appliedIndexes = new Map<NodeId, LogIndex>()

  constructor(context: CheckerContext, ledger: Ledger, start: LogIndex, confState: ConfState) {
    this.#context = context
    this.#ledger = ledger
    this.#digests.set(start, 0)
    this.#configs.set(start, formatConfState(confState))
    this.#changes.push(start)
  }

  started(id: NodeId, applied: LogIndex): void {
    this.#appliedIndexes.set(id, applied)
  }

  applied(id: NodeId, entry: Entry, machine: SimStateMachine, applied: ApplyResult | null): void {
    const { index, term } = entry
    const before = this.#appliedIndexes.get(id) ?? 0
    if (index !== before + 1)
      this.#context.violated('MonotonicCommit', `node ${id} applied index ${index} after ${before}`)
    this.#appliedIndexes.set(id, index)
    const committedTerm = this.#ledger.committedTerm(index)
    if (committedTerm !== term)
      this.#context.violated(
        'StateMachineSafety',
        `node ${id} applied ${term}/${index}, but the committed term at that index is ${committedTerm ?? 'none'}`,
      )
    this.#compareState(id, index, machine)
    if (applied === null || applied.isDuplicate) return
    const key = applied.client * 0x100_0000 + applied.serial
    const other = this.#commandIndexes.get(key)
    this.#commandIndexes.set(key, index)
    if (other !== undefined && other !== index)
      this.#context.violated(
        'AtMostOnce',
        `command ${applied.serial} of client ${applied.client} took effect at both ${other} and ${index}`,
      )
  }

  configured(id: NodeId, index: LogIndex, confState: ConfState): void {
    const text = formatConfState(confState)
    const known = this.#configs.get(index)
    if (known === undefined) {
      this.#configs.set(index, text)
      this.#changes.push(index)
      this.#changes.sort((a, b) => a - b)
    } else if (known !== text)
      this.#context.violated(
        'ConfigAgreement',
        `the configuration at index ${index} is ${text} on node ${id}, but ${known} on another node`,
      )
  }

  snapshotted(id: NodeId, index: LogIndex, confState: ConfState, machine: SimStateMachine): void {
    this.#compareState(id, index, machine)
    this.#compareConfig(id, index, confState)
  }

  restored(id: NodeId, index: LogIndex, confState: ConfState, machine: SimStateMachine): void {
    if (index <= (this.#appliedIndexes.get(id) ?? 0) && index > 1)
      this.#context.violated(
        'MonotonicCommit',
        `node ${id} restored a snapshot at ${index} after applying ${this.#appliedIndexes.get(id)}`,
      )
    this.#appliedIndexes.set(id, index)
    const known = this.#digests.get(index)
    if (known !== machine.digest)
      this.#context.violated(
        'SnapshotConsistency',
        `the snapshot restored by node ${id} differs from the state at index ${index}`,
      )
    this.#compareConfig(id, index, confState)
  }

  #compareState(id: NodeId, index: LogIndex, { digest }: SimStateMachine): void {
    const known = this.#digests.get(index)
    if (known === undefined) this.#digests.set(index, digest)
    else if (known !== digest)
      this.#context.violated(
        'StateMachineSafety',
        `the state of node ${id} at index ${index} differs from that of another node`,
      )
  }

  #compareConfig(id: NodeId, index: LogIndex, confState: ConfState): void {
    const change = this.#changes.findLast((at) => at <= index) ?? 0
    const known = this.#configs.get(change)
    if (known !== formatConfState(confState))
      this.#context.violated(
        'ConfigAgreement',
        `the snapshot at ${index} on node ${id} has configuration ${formatConfState(confState)}, expected ${known}`,
      )
  }
}

/** Formats a configuration, for messages and for comparison. */
export function formatConfState({
  voters,
  votersOutgoing,
  learners,
  learnersNext,
  autoLeave,
}: ConfState): string {
  const lists = [voters, votersOutgoing, learners, learnersNext].map((ids) => `(${ids.join(' ')})`)
  return `${lists.join('')}${autoLeave ? ' auto' : ''}`
}
