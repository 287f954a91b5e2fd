import type { Message } from '../../../../src/core/messages.ts'
import type { TraceEvent } from '../../../../src/core/trace.ts'
import type { NodeId } from '../../../../src/core/types.ts'
import type { LogChecker } from '../../common/checkers/logs.ts'
import type { Micros } from '../../common/env/scheduler.ts'
import type { CheckerContext } from './context.ts'

/**
 * Checks the guarantee that leases depend on (thesis §6.4.1): after acknowledging a heartbeat, a node
 * neither votes nor campaigns for one election timeout, even after a term change or restart. Leadership
 * transfers are exempt (thesis §3.10).
 */
export class LeaseChecker {
  readonly #context: CheckerContext
  readonly #logs: LogChecker
  /** When each node last granted a lease. */
  readonly #grantedAt = new Map<NodeId, Micros>()
  /** The election timeout minus one tick, since the first tick may be immediate. -1 disables the check. */
  readonly #minDuration: Micros
  /** Whether the current message is a vote request caused by a leadership transfer. */
  #isTransferVote = false

  constructor(context: CheckerContext, logs: LogChecker) {
    this.#context = context
    this.#logs = logs
    const { raft, tickMs, faults } = context.config
    // Nodes count leases in local ticks, so the guarantee holds only without clock skew.
    const isEnabled = raft.readOnly === 'lease-based' && faults.skew === 0
    this.#minDuration = isEnabled ? (raft.electionTick - 1) * tickMs * 1000 : -1
  }

  received(m: Message): void {
    this.#isTransferVote = m.type === 'MsgVote' && m.transfer
  }

  handled(id: NodeId, m: Message): void {
    if (m.type === 'MsgHeartbeat' && m.context !== null && m.term === this.#logs.node(id)?.term)
      this.#grantedAt.set(id, this.#context.scheduler.now)
  }

  /** Forgets the lease of a node without a durable term, which cannot have sent its response. */
  stopped(id: NodeId): void {
    if (this.#context.disk(id)?.durable.hardState === null) this.#grantedAt.delete(id)
  }

  traced(event: TraceEvent): void {
    const isVote =
      (event.type === 'voteGranted' && !event.preVote && !this.#isTransferVote) ||
      (event.type === 'electionStarted' && !event.preVote && event.reason !== 'transfer')
    if (!isVote) return
    const grantedAt = this.#grantedAt.get(event.node)
    if (grantedAt === undefined || this.#context.scheduler.now - grantedAt >= this.#minDuration) return
    const elapsedMs = Math.floor((this.#context.scheduler.now - grantedAt) / 1000)
    this.#context.violated(
      'ReadFreshness',
      `node ${event.node} voted only ${elapsedMs} ms after granting a lease`,
    )
  }
}
