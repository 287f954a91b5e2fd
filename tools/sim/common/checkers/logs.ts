import type { TraceEvent } from '../../../../src/core/trace.ts'
import type { ConfState, LogIndex, NodeId, RoleName, Term } from '../../../../src/core/types.ts'
import type { ClusterContext, LogImage } from './context.ts'
import { type Ledger, ShadowLog } from './ledger.ts'

/** A node's state, reconstructed from its trace events. */
export interface NodeView {
  readonly id: NodeId
  readonly log: ShadowLog
  term: Term
  role: RoleName
  confState: ConfState
}

/** Tracks each node's log and checks the safety properties of figure 3. */
export class LogChecker {
  readonly #context: ClusterContext
  readonly #ledger: Ledger
  readonly #nodes = new Map<NodeId, NodeView>()

  constructor(context: ClusterContext, ledger: Ledger) {
    this.#context = context
    this.#ledger = ledger
  }

  /** Returns the state of a node, or undefined if it is down. */
  node(id: NodeId): NodeView | undefined {
    return this.#nodes.get(id)
  }

  /** The number of running nodes. */
  get running(): number {
    return this.#nodes.size
  }

  started(id: NodeId, image: LogImage, confState: ConfState, applied: LogIndex): void {
    const log = ShadowLog.of(image)
    const { hardState } = image
    log.committed = Math.max(hardState?.commit ?? 0, applied, image.snapshot?.index ?? 0, log.base.index)
    log.applied = applied
    this.#nodes.set(id, { id, log, term: hardState?.term ?? 0, role: 'follower', confState })
    this.#checkCommitted(id, log)
  }

  stopped(id: NodeId): void {
    this.#nodes.delete(id)
  }

  traced(event: TraceEvent): void {
    const node = this.#nodes.get(event.node)
    // The RawNode constructor emits events before `started` is called.
    if (node === undefined) return
    if (event.term < node.term)
      this.#context.violated(
        'MonotonicTermAndVote',
        `the term of node ${node.id} decreased from ${node.term} to ${event.term}`,
      )
    node.term = event.term
    if (event.type === 'roleChanged') node.role = event.to
    else if (event.type === 'configChanged') node.confState = event.confState
    else if (event.type === 'leaderElected') this.#elected(node)
    else if (event.type === 'leaderChanged') this.#leaderChanged(node, event.leader)
    else if (event.type === 'entriesAppended') this.#appended(node, event)
    else if (event.type === 'committed') this.#committed(node, event.from, event.to)
    else if (event.type === 'snapshotRestored') this.#restored(node, event.index)
  }

  #elected(node: NodeView): void {
    const { id, term, log } = node
    this.#context.elected(id)
    const other = this.#ledger.recordLeader(term, id)
    if (other !== null)
      this.#context.violated('ElectionSafety', `nodes ${other} and ${id} both lead term ${term}`)
    const requiredIndex = this.#ledger.committedBefore(term)
    if (log.last < requiredIndex)
      this.#context.violated(
        'LeaderCompleteness',
        `node ${id} leads term ${term} with last index ${log.last}, but ${requiredIndex} is committed`,
      )
    const localTerm = log.term(requiredIndex)
    const committedTerm = this.#ledger.committedTerm(requiredIndex)
    if (localTerm !== null && localTerm !== committedTerm)
      this.#context.violated(
        'LeaderCompleteness',
        `node ${id} leads term ${term} with entry ${localTerm}/${requiredIndex}, but ${committedTerm}/${requiredIndex} is committed`,
      )
  }

  #leaderChanged({ id, term }: NodeView, leader: NodeId | null): void {
    const elected = leader === null || leader === id ? null : this.#ledger.recordLeader(term, leader)
    if (elected !== null)
      this.#context.violated(
        'ElectionSafety',
        `node ${id} follows node ${leader} in term ${term}, which node ${elected} leads`,
      )
  }

  #appended(
    { id, log, role }: NodeView,
    { entries, truncatedFrom }: Extract<TraceEvent, { type: 'entriesAppended' }>,
  ): void {
    if (truncatedFrom !== null) {
      if (role === 'leader')
        this.#context.violated('LeaderAppendOnly', `leader ${id} truncated its log at ${truncatedFrom}`)
      if (truncatedFrom <= log.committed)
        this.#context.violated(
          'MonotonicCommit',
          `node ${id} truncated its log at ${truncatedFrom}, but ${log.committed} is committed`,
        )
      this.#context.cover(
        log.last - truncatedFrom >= 2 ? 'conflict of three or more entries truncated' : 'conflict truncated',
      )
      log.truncate(truncatedFrom)
    }
    for (const entry of entries) {
      if (entry.index !== log.last + 1)
        this.#context.violated('LogMatching', `node ${id} appended index ${entry.index} after ${log.last}`)
      const error = this.#ledger.recordEntry(entry, log.term(entry.index - 1))
      if (error !== null) this.#context.violated('LogMatching', `on node ${id}, ${error}`)
      log.push(entry.term)
    }
  }

  #committed(node: NodeView, from: LogIndex, to: LogIndex): void {
    const { id, log, role, term } = node
    if (from !== log.committed || to <= from)
      this.#context.violated(
        'MonotonicCommit',
        `node ${id} moved its commit index from ${from} to ${to}, but it was ${log.committed}`,
      )
    if (to > log.last)
      this.#context.violated('MonotonicCommit', `node ${id} committed ${to}, but its log ends at ${log.last}`)
    log.committed = to
    if (role === 'leader') {
      if (log.term(from + 1) !== term && log.term(to) === term)
        this.#context.cover('entries of an earlier term committed with a later one')
      for (let index = this.#ledger.committed + 1; index <= to; index++)
        this.#ledger.commit(log.term(index) ?? 0, term)
    }
    this.#checkCommitted(id, log)
  }

  #restored({ id, log }: NodeView, index: LogIndex): void {
    const term = this.#ledger.committedTerm(index)
    if (term === null)
      this.#context.violated(
        'StateMachineSafety',
        `node ${id} installed a snapshot at uncommitted index ${index}`,
      )
    if (index <= log.committed)
      this.#context.violated(
        'MonotonicCommit',
        `node ${id} installed a snapshot at ${index}, but had already committed ${log.committed}`,
      )
    log.reset(index, term)
    log.committed = index
  }

  /** Checks that the entry at a node's commit index is the one that a leader committed. */
  #checkCommitted(id: NodeId, log: ShadowLog): void {
    const { committed } = log
    const committedTerm = this.#ledger.committedTerm(committed)
    const localTerm = log.term(committed)
    if (committed > 0 && committedTerm === null)
      this.#context.violated(
        'StateMachineSafety',
        `node ${id} committed index ${committed}, which no leader has committed`,
      )
    if (committed > 0 && localTerm !== null && localTerm !== committedTerm)
      this.#context.violated(
        'StateMachineSafety',
        `node ${id} committed ${localTerm}/${committed}, but a leader committed ${committedTerm}/${committed}`,
      )
  }
}
