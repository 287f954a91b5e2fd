/** The invariants of a run, and the interfaces between the simulated environment and the checkers. */

import type { RaftErrorCode } from '../../../src/base/errors.ts'
import type { Message, PeerMessage } from '../../../src/core/messages.ts'
import type { TraceEvent } from '../../../src/core/trace.ts'
import type { ConfState, Entry, LogIndex, NodeId } from '../../../src/core/types.ts'
import type { RaftInvariant } from '../common/checkers/context.ts'
import type { Rng } from '../common/env/rng.ts'
import type { Scheduler } from '../common/env/scheduler.ts'
import type { SimConfig } from './config.ts'
import type { CoveragePoint } from './coverage.ts'
import type { Disk, DiskRecovery } from './env/disk.ts'
import type { RuleSwitches } from './env/rules.ts'
import type { ApplyResult, SimStateMachine } from './env/state-machine.ts'
import type { Faults } from './faults/faults.ts'

/** A property that the simulator checks. */
export type Invariant =
  | RaftInvariant
  // No node finds that it has lost entries it acknowledged (`LogLostError`).
  | 'AckedEntriesSurvive'
  // Changes happen one at a time; the latest quorums intersect the previous ones and those of any new leader.
  | 'ConfChangeSafety'
  // All nodes and snapshots have the same configuration at a given index.
  | 'ConfigAgreement'
  // A restored snapshot equals the state at its index.
  | 'SnapshotConsistency'
  // A read reflects all earlier commits, and no node votes during a lease that it granted.
  | 'ReadFreshness'
  // The client history is linearizable.
  | 'Linearizability'
  // A retried command takes effect at most once.
  | 'AtMostOnce'
  // Leaders append each call of `propose` at most once, plus once for each duplicate that the network
  // delivers.
  | 'ProposalAppendedOnce'
  // A follower's match index never decreases and is durable on that follower.
  | 'ProgressAccuracy'
  // Messages in flight and uncommitted bytes stay within their limits.
  | 'FlowControl'
  // A node rejects messages addressed to another.
  | 'MessageRouting'
  // The cluster elects a leader, converges and commits in time; with CheckQuorum, an isolated leader steps
  // down. With asynchronous writes, a bare quorum elects a leader while one voter's `apply` is stalled,
  // unless that voter alone has the most up-to-date log.
  | 'Liveness'
  // With PreVote and CheckQuorum, flapping nodes do not depose a leader that has a quorum.
  | 'LeaderStability'
  // Every command whose index was applied gets a response.
  | 'RequestCompletion'
  // Joint configurations end, and a promoted learner can receive leadership.
  | 'ConfChangeCompletion'
  // The core's own assertions hold, and it accepts all valid messages.
  | 'CoreInvariant'
  // Every step obeys the rules of Raft.
  | 'RaftRules'
  | 'TraceLimit'

/** Thrown to end a run when an invariant is violated. */
export class Violation extends Error {
  override readonly name = 'Violation'
  readonly invariant: Invariant

  constructor(invariant: Invariant, message: string) {
    super(message)
    this.invariant = invariant
  }
}

/** Receives the events of all nodes. */
export interface Observer {
  /** Called after a node has started from the contents of its disk. */
  started(id: NodeId, disk: Disk, confState: ConfState, applied: LogIndex, recovery: DiskRecovery): void
  /** Called after a node has crashed. */
  stopped(id: NodeId): void
  /** Called for each trace event of the core. */
  traced(event: TraceEvent): void
  /** Called before a message enters the network. */
  sent(id: NodeId, message: PeerMessage): void
  /** Called before a node steps a message. */
  received(id: NodeId, message: Message): void
  /** Called after a node has stepped a message, with the error code if it was rejected. */
  handled(id: NodeId, message: Message, errorCode: RaftErrorCode | null): void
  /** Called before a node ticks. */
  ticking(id: NodeId): void
  /** Called after a running node has completed a piece of work, which consists of calls of its core. */
  called(id: NodeId): void
  /** Called before a node requests a read index. */
  readRequested(id: NodeId, context: Uint8Array): void
  /** Called for each ReadState of a Ready. */
  readConfirmed(id: NodeId, context: Uint8Array, index: LogIndex): void
  /** Called after a sync has completed. */
  synced(id: NodeId, disk: Disk): void
  /** Called after an entry was applied. `result` is null unless the entry holds a command. */
  applied(id: NodeId, entry: Entry, machine: SimStateMachine, result: ApplyResult | null): void
  /** Called after a membership change was applied. */
  configured(id: NodeId, index: LogIndex, confState: ConfState): void
  /** Called after a node has taken a snapshot. */
  snapshotted(id: NodeId, index: LogIndex, confState: ConfState, machine: SimStateMachine): void
  /** Called after a node has restored its state machine from a leader's snapshot. */
  restored(id: NodeId, index: LogIndex, confState: ConfState, machine: SimStateMachine): void
}

/** Returns an observer that passes each event to `observers` in order. */
export function combineObservers(observers: readonly Partial<Observer>[]): Observer {
  return {
    started: (...args) => observers.forEach((o) => o.started?.(...args)),
    stopped: (...args) => observers.forEach((o) => o.stopped?.(...args)),
    traced: (...args) => observers.forEach((o) => o.traced?.(...args)),
    sent: (...args) => observers.forEach((o) => o.sent?.(...args)),
    received: (...args) => observers.forEach((o) => o.received?.(...args)),
    handled: (...args) => observers.forEach((o) => o.handled?.(...args)),
    ticking: (...args) => observers.forEach((o) => o.ticking?.(...args)),
    called: (...args) => observers.forEach((o) => o.called?.(...args)),
    readRequested: (...args) => observers.forEach((o) => o.readRequested?.(...args)),
    readConfirmed: (...args) => observers.forEach((o) => o.readConfirmed?.(...args)),
    synced: (...args) => observers.forEach((o) => o.synced?.(...args)),
    applied: (...args) => observers.forEach((o) => o.applied?.(...args)),
    configured: (...args) => observers.forEach((o) => o.configured?.(...args)),
    snapshotted: (...args) => observers.forEach((o) => o.snapshotted?.(...args)),
    restored: (...args) => observers.forEach((o) => o.restored?.(...args)),
  }
}

/** The simulation as nodes, clients and fault injectors see it. */
export interface World {
  readonly config: SimConfig
  /** Whether nodes run the core's invariant checks. */
  readonly isChecked: boolean
  /** Null if the nodes are plain `RawNode`s, whose rules cannot be switched. */
  readonly rules: RuleSwitches | null
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly rng: Rng
  readonly observer: Observer
  send(message: PeerMessage, sender: NodeId): void
  /** Schedules the restart of a crashed node after a random delay. */
  scheduleRestart(id: NodeId): void
  /** Counts a coverage point. */
  cover(point: CoveragePoint): void
  /** Ends the run by throwing a `Violation`. */
  violated(invariant: Invariant, message: string): never
}
