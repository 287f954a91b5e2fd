/** Fixtures for calling the functions in src/core/raft directly, without a RawNode. */

import {
  type Entry,
  MemStorage,
  type NodeId,
  type PeerMessage,
  type RaftOptions,
  type TraceEvent,
} from 'quorate-raft'
import { resolveOptions } from '../../src/core/options.ts'
import { appendNoOp } from '../../src/core/raft/proposal.ts'
import type { Leader } from '../../src/core/raft/role.ts'
import { startRaft } from '../../src/core/raft/start.ts'
import type { Raft } from '../../src/core/raft/state.ts'
import { becomeCandidate, becomeLeader } from '../../src/core/raft/transitions.ts'

/** Defaults to node 1 of three voters. */
export interface FixtureOptions extends Partial<RaftOptions> {
  readonly voters?: readonly NodeId[]
  readonly learners?: readonly NodeId[]
  /** The entries after the bootstrap snapshot at index 1. */
  readonly log?: readonly Entry[]
  readonly commit?: number
}

/** The Raft state and the trace events that it has emitted. */
export interface RaftFixture {
  readonly raft: Raft
  readonly events: TraceEvent[]
}

export function raftFixture({
  voters = [1, 2, 3],
  learners = [],
  log = [],
  commit = 1,
  ...options
}: FixtureOptions = {}): RaftFixture {
  const events: TraceEvent[] = []
  const storage = MemStorage.bootstrap({ voters, learners })
  const raft = startRaft(
    resolveOptions({ id: 1, storage, trace: (event) => void events.push(event), ...options }),
  )
  raft.log.append(log)
  raft.log.commitTo(commit)
  return { raft, events }
}

/** Returns a leader in the term of its last entry, with its no-op appended and its outbox empty. */
export function leaderFixture(options: FixtureOptions = {}): RaftFixture & { readonly leader: Leader } {
  const { raft, events } = raftFixture(options)
  raft.term = raft.log.lastTerm - 1
  becomeCandidate(raft)
  const leader = becomeLeader(raft)
  appendNoOp(raft, leader)
  drainOutbox(raft)
  events.length = 0
  return { raft, events, leader }
}

/** Drains the outbox. `immediate` may be sent immediately; `afterPersist` must wait for the pending write. */
export function drainOutbox(raft: Raft): {
  immediate: readonly PeerMessage[]
  afterPersist: readonly PeerMessage[]
} {
  const { immediate, toSelf, afterPersist } = raft.outbox
  raft.outbox.clear()
  return { immediate, afterPersist: [...toSelf, ...afterPersist] }
}

export const typesOf = (events: readonly TraceEvent[]): string[] => events.map(({ type }) => type)
