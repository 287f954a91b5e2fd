import type { ConfState, LogIndex, NodeId, RoleName, Term } from 'quorate'
import type { Command, Dump, Fingerprint } from './machine.ts'

/** One element of a configuration change. */
export interface Change {
  readonly type: 'AddNode' | 'RemoveNode' | 'AddLearnerNode'
  readonly node: NodeId
}

export interface MemberStatus {
  readonly role: RoleName
  readonly term: Term
  readonly leader: NodeId | null
  readonly commit: LogIndex
  readonly applied: LogIndex
  readonly firstIndex: LogIndex
  readonly lastIndex: LogIndex
  readonly confState: ConfState
  /** Joint configurations applied since the node started. */
  readonly jointConfigs: number
  /** Snapshots received from a leader since the node started. */
  readonly snapshotsInstalled: number
  readonly machine: Fingerprint
}

/** A node of a mixed cluster, on any implementation. Methods reject on failure; the caller retries. */
export interface Member {
  readonly id: NodeId
  /** Display name of the implementation. */
  readonly implementation: string
  /** True for etcd-io/raft and raft-rs nodes. */
  readonly isForeign: boolean
  readonly isRunning: boolean
  /** Why the node stopped unexpectedly, or null. */
  readonly crashReason: string | null
  /** Starts or restarts the node from its data directory. */
  start(): Promise<void>
  /** Stops the node abruptly, without transferring leadership. */
  kill(): Promise<void>
  status(): Promise<MemberStatus>
  dump(): Promise<Dump>
  /** Proposes a command and resolves when it is applied. A follower forwards it to the leader. */
  write(command: Command): Promise<void>
  /** Performs a linearizable read. */
  read(key: string): Promise<string>
  /** Starts a leadership transfer. A follower forwards the request to the leader. */
  transferLeadership(to: NodeId): Promise<void>
  /** Proposes all `changes` in one entry. Call it on the leader. */
  changeConfig(changes: readonly Change[]): Promise<void>
  /** Takes a snapshot, compacts the log and returns the snapshot index. */
  compact(): Promise<LogIndex>
}
