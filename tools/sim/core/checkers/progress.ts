import type { Message } from '../../../../src/core/messages.ts'
import type { ProgressStatus } from '../../../../src/core/status.ts'
import type { LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { LogChecker } from '../../common/checkers/logs.ts'
import type { Invariant } from '../world.ts'
import type { CheckerContext } from './context.ts'

/** Checks that a leader's Progress is accurate and that it respects the flow control limits. */
export class ProgressChecker {
  readonly #context: CheckerContext
  readonly #logs: LogChecker
  /** The sender's Progress before the leader handled the current MsgAppResp. */
  #before: { readonly match: LogIndex; readonly isCurrentSession: boolean } | null = null

  constructor(context: CheckerContext, logs: LogChecker) {
    this.#context = context
    this.#logs = logs
  }

  received(id: NodeId, m: Message): void {
    this.#before = null
    if (m.type !== 'MsgAppResp' || this.#logs.node(id)?.role !== 'leader') return
    const status = this.#context.raw(id)?.status()
    const progress = status?.progress.find((peer) => peer.id === m.from)
    if (progress === undefined) return
    const isCurrentSession = m.session === null || m.session === progress.session
    if (!isCurrentSession) this.#context.cover('response from an ended replication session ignored')
    if (progress.inflight.full) this.#context.cover('inflight window full')
    this.#before = { match: progress.match, isCurrentSession }
  }

  handled(id: NodeId, m: Message): void {
    const node = this.#logs.node(id)
    // Figure 2: a node that hears from the leader of its term becomes a follower.
    if (
      (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') &&
      m.term === node?.term &&
      node.role !== 'follower'
    )
      this.#context.violated(
        'Liveness',
        `node ${id} remained ${node.role} after a message from the leader of term ${m.term}`,
      )
    const raw = this.#context.raw(id)
    if (m.type !== 'MsgAppResp' || node?.role !== 'leader' || raw === null) return
    const { progress, uncommittedSize } = raw.status()
    const { raft, padding } = this.#context.config
    for (const peer of progress) this.#checkProgress(id, peer, m.from)
    // Allow some slack: one proposal may always exceed the limit.
    if (uncommittedSize > raft.maxUncommittedSize + padding + 1_000)
      this.#context.violated(
        'FlowControl',
        `leader ${id} has ${uncommittedSize} uncommitted bytes, but the limit is ${raft.maxUncommittedSize}`,
      )
  }

  #checkProgress(leader: NodeId, { id, match, next, inflight }: ProgressStatus, from: NodeId): void {
    const violated = (invariant: Invariant, message: string): never =>
      this.#context.violated(invariant, `leader ${leader} ${message}`)
    if (match >= next) violated('ProgressAccuracy', `has match ${match} and next ${next} for ${id}`)
    if (inflight.count > this.#context.config.raft.maxInflightMsgs)
      violated('FlowControl', `has ${inflight.count} messages in flight to ${id}`)
    if (id !== from) return
    const before = this.#before
    if (before !== null && !before.isCurrentSession && match !== before.match)
      violated(
        'ProgressAccuracy',
        `accepted a response that node ${id} sent before it was removed and added again`,
      )
    if (before !== null && match < before.match)
      violated('ProgressAccuracy', `lowered the match index of node ${id} from ${before.match} to ${match}`)
    const node = this.#logs.node(leader)
    const term = node?.log.term(match) ?? null
    const durable = this.#context.disk(id)?.durable
    // A follower can acknowledge an entry and then have it overwritten by the leader of a later term. The
    // acknowledgment may reach the old leader after that. Its match index is then wrong through no fault of
    // its own, so the check applies only while the follower is in the leader's term.
    if (term === null || durable === undefined || (durable.hardState?.term ?? 0) > (node?.term ?? 0)) return
    if (!durable.holds(match, term))
      violated(
        'ProgressAccuracy',
        `records ${term}/${match} as replicated to node ${id}, where it is not durable`,
      )
  }
}
