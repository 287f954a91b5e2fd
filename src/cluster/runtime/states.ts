/**
 * How a node starts: the whole protocol, and the table of states that `Lifecycle` enforces.
 *
 * Raft assumes that all members have begun with the same configuration and state, and that each remembers its
 * vote and its log (figure 2). An empty storage cannot tell whether its node is new or has forgotten, and a
 * node that has forgotten could vote twice in one term (thesis §3.8). Two rules therefore hold:
 *
 * 1. A node has no core, so it neither votes nor acknowledges entries, until it has durably recorded its
 *    cluster. That record and the log bind each member's id to the random id of one storage
 *    (ADR 0015).
 * 2. A node never takes part under an id that is bound to another storage. Until rule 1 is met, nothing
 *    depends on the node's id, so a node with a `name` that finds such a conflict draws a new id. A node with
 *    a fixed `id` stops with a `LogLostError` instead.
 *
 * ```text
 *           ┌───── the storage has a cluster ──────┐
 *           │                                      ▼
 * opening ──┼──► bootstrapping ── agreement ──► loading ──► catching-up ──► awaiting-vote ──► started
 *           │         │ new id                     ▲             │                               ▲
 *           │         ▼                            │             └───────────────────────────────┘
 *           └────► joining ────── admission ───────┘
 * ```
 *
 * `opening`: The node chooses its id (`operations/choose-id.ts`) and opens its identity. A named node keeps
 * the id in its storage. A new named node uses its position in `members` as its id. If the node is not
 * listed, or a running cluster does not expect it at that position, the node draws a random id. If the log is
 * corrupt, `node/member/repair.ts` starts the node on an empty log, with a random id.
 *
 * `bootstrapping`: An initial member exchanges hellos, the requests that compare identities, with the others
 * (`formation/hellos.ts`). It does so until all agree on the initial members and state, or until it finds
 * that the others have already created a cluster that includes it (`formation/handshake.ts`). The member
 * takes a new id if a peer knows the current id with another storage, a cluster is running without the
 * member, or a recovered node invites it to join.
 *
 * `joining`: The leader adds the node as a learner. A named node asks to be added (`operations/join.ts`), and
 * replaces a silent member of its name. The leader then learns the storage id from a hello and commits that
 * id. A hello that confirms the storage id admits the node. A stored random id means that a cluster exists,
 * so the node does not bootstrap a second cluster, even after a restart.
 *
 * `loading`: The node records the cluster, writes the initial snapshot if it is an initial member, and
 * restores its state. After a crash, the next start finds the cluster in the storage and does the remaining
 * steps.
 *
 * `catching-up`: The node has a core and takes part in Raft. The node waits until it has applied the entries
 * that were committed before its start, and records its address (`operations/catch-up.ts`).
 *
 * `awaiting-vote`: A learner that may vote waits until the leader has promoted it, or has enough voters
 * without it. A rolling update would otherwise stop the next member while this node is still a learner.
 *
 * `started`: The node may report that it is ready. The node returns to `awaiting-vote` if it has become a
 * learner and the leader needs it as a voter.
 *
 * `RaftNode.start` (`operations/start.ts`) waits for the admission of a named node that begins in `joining`.
 * In all other cases, `start` does not wait for a quorum, because the peers may start much later.
 *
 * A node can be stopped, removed or shut out in the middle of its start, and a removed node keeps its core.
 * These events are therefore not states of the start. `lifecycle.ts` defines and records them.
 */

import { invariant } from '../../base/errors.ts'

/** The states that may follow each state. */
export type Transitions<State extends string> = Readonly<Record<State, readonly State[]>>

/**
 * A transition to `joining` from any state but `opening` changes the node's id. No such transition is
 * possible from `loading` on (rule 2).
 */
export const startTransitions = {
  opening: ['bootstrapping', 'joining', 'loading'],
  bootstrapping: ['joining', 'loading'],
  joining: ['joining', 'loading'],
  loading: ['catching-up'],
  'catching-up': ['awaiting-vote', 'started'],
  'awaiting-vote': ['started'],
  started: ['awaiting-vote'],
} as const

export type StartState = keyof typeof startTransitions

/**
 * Returns `to`.
 * @throws InvariantError unless the table has that transition
 */
export function transition<State extends string>(table: Transitions<State>, from: State, to: State): State {
  invariant(table[from].includes(to), `a node does not go from ${from} to ${to}`)
  return to
}
