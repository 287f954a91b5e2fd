/**
 * RawNode: one Raft node without clock, network or disk. Whoever owns it calls `tick` as time passes, `step` as messages
 * arrive, and works off what `ready` answers. Everything is synchronous; nothing happens by itself.
 */

import {
  argumentError,
  checkBoolean,
  checkBytes,
  checkId,
  checkInteger,
  checkOutcome,
  copyConfChange,
  copyPeers,
  entriesOfBatch,
  readConfChangeEntry,
} from './check-argument.ts'
import { checkMessage } from './check-message.ts'
import { asRaftError, isFatal, type RaftError, StorageError, UsageError } from './errors.ts'
import { lastOf } from './list-parts.ts'
import type { Message } from './messages.ts'
import { type RaftOptions, resolveOptions } from './options.ts'
import type {
  CampaignResult,
  ConfChangeResult,
  Dropped,
  ProposeResult,
  ReadIndexResult,
  TransferResult,
} from './outcomes.ts'
import { bootstrap, type BootstrapPeer } from './raft/bootstrap.ts'
import { hup } from './raft/election.ts'
import { applyConfChange, skipConfChange } from './raft/membership.ts'
import { proposeAll, proposeOne } from './propose.ts'
import { handleSnapshotStatus, handleUnreachable, type SnapshotOutcome } from './raft/snapshot.ts'
import { startRaft } from './raft/start.ts'
import { forgetLeader, leaderOf, type Raft } from './raft/state.ts'
import { step, storageAppended, storageApplied } from './raft/step.ts'
import { tick } from './raft/tick.ts'
import { startTransfer } from './raft/transfer.ts'
import { ReadyCycle } from './ready-cycle.ts'
import type { Ready } from './ready.ts'
import { type Status, statusOf } from './status.ts'
import type { DropReason } from './trace.ts'
import type { ConfChangeEntry, ConfChangeProposal, ConfState, NodeId } from './types.ts'

/**
 * One Raft node. A call that throws has changed nothing, with the exception of fatal errors (`ERR_LOG_LOST`, `ERR_STORAGE`,
 * `ERR_INVARIANT`): after one of these the node has stopped, and every later call throws the same error again. Each throws a
 * UsageError for an argument of the wrong kind (`ERR_INVALID_ARGUMENT`), and if it is made from within another call, out of the
 * trace, the storage or the random function (`ERR_REENTRANT`).
 */
export class RawNode {
  readonly #raft: Raft
  readonly #cycle: ReadyCycle
  #fatal: RaftError | null = null
  #busy = false
  readonly #check: (() => void) | null

  /**
   * A node with the state that its storage holds: empty, bootstrapped, or left by an earlier run.
   * @throws OptionsError if an option is unknown, out of range or contradicts another
   * @throws StorageError if the storage fails, or holds what does not fit together
   */
  constructor(options: RaftOptions) {
    this.#raft = startRaft(resolveOptions(options))
    this.#cycle = new ReadyCycle(this.#raft)
    this.#check = this.#raft.options.invariants?.(this.#raft) ?? null
  }

  /** This node's identity. */
  get id(): NodeId {
    return this.#raft.id
  }

  /**
   * Writes the first members of a new group into an empty log. Prefer a storage that starts with a snapshot of the
   * membership, such as `MemStorage.bootstrap`: then who joins later gets it with the snapshot.
   * @throws UsageError if the storage is not empty, or there are no peers
   */
  bootstrap(peers: readonly BootstrapPeer[]): void {
    this.#run(() => {
      bootstrap(this.#raft, copyPeers(peers))
    })
  }

  /** One unit of time has passed: what `electionTick` and `heartbeatTick` are counted in. */
  tick(): void {
    this.#enter()
    try {
      tick(this.#raft)
      this.#leave()
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /**
   * Takes in a message of a peer, or an answer of this node's storage threads.
   * @returns for a proposal or a read that could not be taken, why; `null` otherwise
   * @throws MessageError if it is not to be taken in: drop it. With `ERR_UNKNOWN_PEER` it is just a late answer of a member that
   * was removed; the other codes tell of a mistake in a peer or in the transport
   * @throws ReadyMisuseError if it says that something is written or applied which is not
   * @throws LogLostError if a heartbeat tells of a commit beyond this node's log: fatal
   */
  step(message: Message): Dropped | null {
    this.#enter()
    try {
      checkMessage(this.#raft, message)
      let dropped: DropReason | null = null
      if (message.type === 'MsgStorageAppendResp') {
        const snapshot = this.#cycle.answers.checkAppended(message)
        this.#raft.log.durableTo(this.#cycle.answers.writtenCommit(message.commit))
        storageAppended(this.#raft, message.term, message.lastEntry, snapshot)
      } else if (message.type === 'MsgStorageApplyResp') {
        const last = lastOf(message.entries)
        if (last !== undefined) this.#cycle.handedOut.checkConfChangesApplied(last.index)
        storageApplied(this.#raft, message)
      } else {
        if (
          message.from === this.#raft.id &&
          (message.type === 'MsgAppResp' || message.type === 'MsgVoteResp')
        )
          this.#cycle.answers.checkOwnAnswer(message)
        dropped = step(this.#raft, message)
      }
      this.#leave()
      return dropped === null ? null : { dropped }
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /** Stands for election now, without waiting for the timeout. */
  campaign(): CampaignResult {
    return this.#run(() => {
      const refused = hup(this.#raft, 'campaign')
      return refused === null ? { started: true } : { refused }
    })
  }

  /**
   * Proposes a command.
   * @param data - handed over: not to be changed from now on
   */
  propose(data: Uint8Array): ProposeResult {
    this.#enter()
    try {
      checkBytes('data', data)
      const result = proposeOne(this.#raft, data)
      this.#leave()
      return result
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /**
   * Proposes several commands, which are appended one behind the other, all or none.
   * @throws UsageError if there are none, or one is no Uint8Array
   */
  proposeBatch(batch: readonly Uint8Array[]): ProposeResult {
    return this.#run(() => proposeAll(this.#raft, entriesOfBatch(batch)) as ProposeResult)
  }

  /**
   * Proposes a change of the membership. It takes effect when it is committed and `applyConfChange` is called with its entry,
   * on each node. A change that is not possible now is refused, and uses up an index.
   * @throws UsageError if it is no proper change
   */
  proposeConfChange(change: ConfChangeProposal): ConfChangeResult {
    return this.#run(() => {
      const copy = copyConfChange(change)
      return proposeAll(this.#raft, [
        copy.version === 1
          ? { type: 'EntryConfChange', change: copy }
          : { type: 'EntryConfChangeV2', change: copy },
      ])
    })
  }

  /**
   * Makes a committed membership change, when its entry is applied. Changes that a snapshot has brought already are ignored.
   * @returns the membership from now on: store it with the next snapshot
   * @throws ConfChangeError if the change is impossible; `skipConfChange` gets past it
   */
  applyConfChange(entry: ConfChangeEntry): ConfState {
    return this.#run(() => {
      const own = readConfChangeEntry(entry, this.#raft.log)
      this.#cycle.handedOut.checkConfChange(own.index)
      return applyConfChange(this.#raft, own)
    })
  }

  /**
   * Gets past a committed membership change without making it: a veto of the application, which must be the same on every node.
   * The log does not tell that it was skipped: store what this answers with `storage.saveConfState`, or a restart makes the
   * change after all.
   * @returns the membership, as it was
   */
  skipConfChange(entry: ConfChangeEntry): ConfState {
    return this.#run(() => {
      const own = readConfChangeEntry(entry, this.#raft.log)
      this.#cycle.handedOut.checkConfChange(own.index)
      if (own.change === null && this.#raft.config.autoLeave)
        throw argumentError('A joint configuration must end', 'Apply it: it would be proposed again', entry)
      return skipConfChange(this.#raft, own)
    })
  }

  /**
   * Is there anything to do? Ask until there is not: what followed from one Ready may be in the next. A leader puts together what it is to
   * send for that, which shows in `status().progress`.
   */
  hasReady(): boolean {
    this.#enter()
    try {
      const has = this.#cycle.hasReady()
      this.#leave()
      return has
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /**
   * What is to be done now. Without `asyncStorageWrites` one Ready is out at a time: give it back to `advance`.
   * @throws ReadyMisuseError if one is out
   */
  ready(): Ready {
    this.#enter()
    try {
      const ready = this.#cycle.ready()
      this.#leave()
      return ready
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /**
   * The Ready is written, sent and applied.
   * @throws ReadyMisuseError if it is not the one that is out, storage is as it was before the write, or a membership change
   * in it was not applied
   * @throws StorageError if storage is neither as it was nor as it should be: fatal
   */
  advance(ready: Ready): void {
    this.#enter()
    try {
      this.#cycle.advance(ready)
      this.#leave()
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /**
   * Asks for a linearizable read. When a ReadState with this `context` comes, wait until its index is applied, then read.
   * None comes if a message is lost on the way or leadership changes; only what a leader itself has asked and had to drop is
   * told, in `droppedReads`. Ask again after a while, with a new context.
   * @param context - to tell reads apart by; handed over, so do not change it
   * @param requireQuorum - with lease reads: do not rely on the lease this time, but ask a majority
   */
  readIndex(context: Uint8Array, requireQuorum = false): ReadIndexResult {
    return this.#run(() => {
      checkBytes('context', context)
      checkBoolean('requireQuorum', requireQuorum)
      const { id: from } = this.#raft
      const asked = leaderOf(this.#raft)
      const dropped = step(this.#raft, {
        type: 'MsgReadIndex',
        from,
        to: asked ?? from,
        context,
        ...(requireQuorum && { requireQuorum }),
      })
      if (dropped !== null || asked === null) return { dropped: dropped ?? 'no-leader' }
      return { asked }
    })
  }

  /** Hands leadership to `target`, a voter; on a follower by asking the leader to. Given up after an election timeout. */
  transferLeadership(target: NodeId): TransferResult {
    return this.#run(() => {
      checkId('target', target)
      const raft = this.#raft
      if (raft.role.name === 'leader') {
        const refused = startTransfer(raft, raft.role, target)
        return refused === null ? { started: target } : { refused }
      }
      const forwarded = leaderOf(raft)
      if (forwarded === null) return { refused: 'no-leader' }
      step(raft, { type: 'MsgTransferLeader', from: target, to: raft.id, term: raft.term })
      return { forwarded }
    })
  }

  /**
   * On a follower: forget who leads, so that votes are given again before the timeout. For an application that knows by other
   * means that the leader is gone. Without effect on other roles and with lease reads, whose promise it would break.
   */
  forgetLeader(): void {
    this.#run(() => forgetLeader(this.#raft))
  }

  /** The last message to `id` could not be delivered. A leader sends to it more carefully then. */
  reportUnreachable(id: NodeId): void {
    this.#run(() => {
      checkId('id', id)
      if (this.#raft.role.name === 'leader') handleUnreachable(this.#raft.role, id)
    })
  }

  /** How sending a snapshot to `id` went. Call it for every MsgSnap: until then nothing else is sent to `id`. */
  reportSnapshot(id: NodeId, outcome: SnapshotOutcome): void {
    this.#run(() => {
      checkId('id', id)
      checkOutcome(outcome)
      if (this.#raft.role.name === 'leader') handleSnapshotStatus(this.#raft.role, id, outcome)
    })
  }

  /** From now on this node votes and stands for election with this priority: see the option of the name. */
  setPriority(priority: number): void {
    this.#run(() => {
      checkInteger('priority', priority, Number.MIN_SAFE_INTEGER)
      this.#raft.priority = priority
    })
  }

  /** Fixes the present election timeout, in ticks, until the next change of role draws one. For tests and simulations. */
  setRandomizedElectionTimeout(ticks: number): void {
    this.#run(() => {
      checkInteger('ticks', ticks, 1)
      this.#raft.randomizedElectionTimeout = ticks
    })
  }

  /** This node at a glance. Still answers after a fatal error, unless it was storage that failed. */
  status(): Status {
    if (this.#fatal instanceof StorageError) throw this.#fatal
    try {
      return statusOf(this.#raft)
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /** What is called for each entry or message does the same without a closure: those would be half of all that it allocates. */
  #run<T>(call: () => T): T {
    this.#enter()
    try {
      const result = call()
      this.#leave()
      return result
    } catch (error) {
      throw this.#failed(error)
    }
  }

  #enter(): void {
    if (this.#fatal !== null) throw this.#fatal
    if (this.#busy) throw new UsageError('ERR_REENTRANT', 'Called from within another call', 'Call it later')
    this.#busy = true
  }

  #leave(): void {
    this.#busy = false
    if (this.#check !== null) this.#check()
  }

  /** What is the caller's mistake leaves the node as it was. After anything else nobody knows how it is: it stops. */
  #failed(error: unknown): RaftError {
    this.#busy = false
    const known = asRaftError(error)
    if (isFatal(known)) this.#fatal = known
    return known
  }
}
