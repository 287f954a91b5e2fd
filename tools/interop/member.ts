/** A node of a mixed cluster, whatever it runs on. */

import type { ConfState, LogIndex, NodeId, RoleName, Term } from 'quorate'
import type { Command, Image, Progress } from './machine.ts'

/** A step of a change of the membership. */
export interface Change {
  readonly type: 'AddNode' | 'RemoveNode' | 'AddLearnerNode'
  readonly node: NodeId
}

/** A member at a glance. */
export interface MemberStatus {
  readonly role: RoleName
  readonly term: Term
  readonly leader: NodeId | null
  readonly commit: LogIndex
  readonly applied: LogIndex
  readonly firstIndex: LogIndex
  readonly lastIndex: LogIndex
  readonly confState: ConfState
  /** How many joint memberships it has seen since it was started. */
  readonly joints: number
  /** How many snapshots of a leader it has installed since it was started. */
  readonly installed: number
  readonly machine: Progress
}

/** What can be asked of one. All of it rejects where it cannot be done, also because another node leads; nothing is tried twice. */
export interface Member {
  readonly id: NodeId
  /** What it runs on, for people. */
  readonly kind: string
  readonly isForeign: boolean
  readonly isRunning: boolean
  /** Why it has ended by itself; null if it has not. */
  readonly diedOf: string | null
  /** Starts it, on what its disk holds. */
  start(): Promise<void>
  /** Ends it without a word to the others: a process is killed, a node on quorate stops and hands nothing over. */
  end(): Promise<void>
  status(): Promise<MemberStatus>
  /** The whole state. */
  image(): Promise<Image>
  /** Resolves when the command is applied where it was asked for, whoever leads. */
  write(command: Command): Promise<void>
  /** A linearizable read. */
  read(key: string): Promise<string>
  /** Begins to hand leadership to a node; a foreign follower passes that on to the leader. */
  transfer(to: NodeId): Promise<void>
  /** On the leader: proposes a change, all steps in one entry. */
  change(changes: readonly Change[]): Promise<void>
  /** Makes a snapshot, and gives up the log before it. */
  compact(): Promise<LogIndex>
}
