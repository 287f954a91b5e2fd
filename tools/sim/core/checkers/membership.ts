import { majoritySize } from '../../../../src/core/quorum/majority.ts'
import type { TraceEvent } from '../../../../src/core/trace.ts'
import type { ConfState, LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { LogChecker, NodeView } from '../../common/checkers/logs.ts'
import { formatConfState } from './apply.ts'
import type { CheckerContext } from './context.ts'

/** Checks that changes happen one at a time and that quorums of consecutive configurations intersect. */
export class MembershipChecker {
  readonly #context: CheckerContext
  readonly #logs: LogChecker
  readonly #byIndex: { readonly index: LogIndex; readonly confState: ConfState }[] = []
  readonly #checked = new Set<string>()
  /** The index of the last change proposed in each term. */
  readonly #changes = new Map<number, LogIndex>()

  constructor(context: CheckerContext, logs: LogChecker, start: LogIndex, confState: ConfState) {
    this.#context = context
    this.#logs = logs
    this.#byIndex.push({ index: start, confState })
  }

  /** The latest configuration applied on any node. */
  get latest(): ConfState {
    return (this.#byIndex.at(-1) as { confState: ConfState }).confState
  }

  configured(id: NodeId, index: LogIndex, confState: ConfState): void {
    const last = this.#byIndex.at(-1)
    if (last === undefined || index <= last.index) return
    this.#byIndex.push({ index, confState })
    this.#context.configured(id)
    this.#countCoverage(last.confState, confState)
    this.#checkOverlap(last.confState, confState, 'consecutive configurations ')
  }

  traced(event: TraceEvent): void {
    const node = this.#logs.node(event.node)
    if (node === undefined) return
    if (event.type === 'leaderElected') return this.#checkElected(node)
    if (event.type !== 'entriesAppended' || node.role !== 'leader') return
    for (const { type, index } of event.entries) {
      if (type === 'EntryNormal') continue
      const before = this.#changes.get(event.term)
      if (before !== undefined && before > node.log.applied)
        this.#context.violated(
          'ConfChangeSafety',
          `leader ${event.node} proposed a change at ${index} before applying the one at ${before}`,
        )
      this.#changes.set(event.term, index)
    }
  }

  /**
   * Checks that an outdated configuration has not elected a second, independent leader (etcd-io/raft#456).
   */
  #checkElected({ id, term, confState }: NodeView): void {
    this.#checkOverlap(
      confState,
      this.latest,
      `node ${id} was elected in term ${term} by an outdated configuration: `,
    )
  }

  #checkOverlap(a: ConfState, b: ConfState, prefix: string): void {
    const pair = `${formatConfState(a)} ${formatConfState(b)}`
    if (this.#checked.has(pair)) return
    if (haveDisjointQuorums(a, b))
      this.#context.violated(
        'ConfChangeSafety',
        `${prefix}${formatConfState(a)} and ${formatConfState(b)} have disjoint quorums`,
      )
    this.#checked.add(pair)
  }

  #countCoverage(before: ConfState, after: ConfState): void {
    if (after.votersOutgoing.length > 0) this.#context.cover('joint configuration entered')
    else if (before.votersOutgoing.length > 0) this.#context.cover('joint configuration left')
    if (after.learnersNext.length > 0) this.#context.cover('voter demotion pending')
    if (after.voters.some((id) => before.learners.includes(id))) this.#context.cover('learner promoted')
    if (before.voters.some((id) => !isMember(after, id))) this.#context.cover('voter removed')
  }
}

function isMember({ voters, votersOutgoing, learners }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id) || learners.includes(id)
}

function haveDisjointQuorums(a: ConfState, b: ConfState): boolean {
  const ids = [...new Set([...a.voters, ...a.votersOutgoing, ...b.voters, ...b.votersOutgoing])]
  for (let mask = 0; mask < 1 << ids.length; mask++)
    if (isQuorum(a, ids, mask) && isQuorum(b, ids, ~mask)) return true
  return false
}

/** Returns whether the `ids` selected by the bits of `mask` form a quorum. */
function isQuorum({ voters, votersOutgoing }: ConfState, ids: readonly NodeId[], mask: number): boolean {
  return isMajority(voters, ids, mask) && isMajority(votersOutgoing, ids, mask)
}

function isMajority(voterSet: readonly NodeId[], ids: readonly NodeId[], mask: number): boolean {
  let count = 0
  for (const id of voterSet) count += (mask >> ids.indexOf(id)) & 1
  return voterSet.length === 0 || count >= majoritySize(voterSet.length)
}
