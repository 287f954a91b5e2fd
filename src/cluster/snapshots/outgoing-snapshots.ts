/**
 * The snapshots that a leader is sending to its followers (§7). This file chooses the data to send, and
 * handles the outcome of each transfer. `snapshot-sender.ts` moves the data over the network.
 *
 * The snapshot in the log cannot be sent if it is unreadable, or if it has no data because the state machine
 * is on disk. The leader then writes its current state to the snapshot store. All followers share this
 * **follower copy**, which is deleted once no follower needs it.
 */

import { RefusedError, withoutFix } from '../../common/api/errors.ts'
import type { MsgSnap } from '../../core/messages.ts'
import type { NodeId, Snapshot } from '../../core/types.ts'
import type { Peers } from '../peers/identity/peers.ts'
import type { RpcClient } from '../peers/rpc/rpc-client.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle } from '../runtime/core-handle.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Applier } from '../state/applier.ts'
import { logCompletion } from './log-completion.ts'
import { retryDelayMs } from './snapshot-policy.ts'
import { type SendResult, sendSnapshot, type TransferOptions } from './snapshot-sender.ts'
import type { Snapshotter } from './snapshotter.ts'

type Options = TransferOptions & Config<'log'>

export interface SendingParts {
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly core: Pick<CoreHandle, 'status' | 'request'>
  readonly applier: Pick<Applier, 'index'>
  readonly peers: Peers
  readonly rpc: RpcClient
}

/** Lets one operation at a time capture the state, that is, write it to a snapshot. */
export interface Capture {
  isPossible(): boolean
  /** Runs `operation` at once, without waiting for another to end, so `isPossible()` must be true. */
  exclusively<T>(operation: () => Promise<T>): Promise<T>
}

/** The consecutive failed transfers to one follower. */
interface Failures {
  readonly count: number
  /** How many of them failed because this node could not read its latest snapshot. */
  readonly damaged: number
}

/** A refusal or two are normal while a follower restarts or the leadership changes. */
const failuresBeforeWarning = 3

export class OutgoingSnapshots {
  readonly #options: Options
  readonly #parts: SendingParts
  readonly #snapshotter: Snapshotter
  readonly #capture: Capture
  /** The latest message for each follower that is being sent a snapshot. */
  readonly #outgoing = new Map<NodeId, MsgSnap>()
  readonly #failedTransfers = new Map<NodeId, Failures>()

  constructor(options: Options, parts: SendingParts, snapshotter: Snapshotter, capture: Capture) {
    this.#options = options
    this.#parts = parts
    this.#snapshotter = snapshotter
    this.#capture = capture
  }

  isSendingTo(follower: NodeId): boolean {
    return this.#outgoing.has(follower)
  }

  /** Transfers the data of a MsgSnap to the follower, and reports the outcome to the core. */
  async send(message: MsgSnap): Promise<void> {
    const { to } = message
    const { clock, electionTimeoutMs } = this.#options
    const { tasks, core, peers, rpc } = this.#parts
    const { store } = this.#snapshotter
    // Sleeps, and resolves to whether the transfer should continue.
    const pause = (ms: number): Promise<boolean> => tasks.sleep(ms).then(() => this.#isNeeded(message))
    const startedAt = clock.now()
    const peer = peers.nameOf(to)
    this.#outgoing.set(to, message)

    // Send the log's snapshot, or else the follower copy.
    let snapshot = message.snapshot
    let result: SendResult = { type: 'cancelled' }
    try {
      const readable = await this.#findReadable(message)
      if (readable !== null) {
        snapshot = readable
        result = await sendSnapshot(this.#options, { store, rpc }, { ...message, snapshot }, pause)
      }
    } catch (error) {
      result = { type: 'failed', error, isUnreadable: false }
    }

    // Log the outcome, and report it to the core.
    if (result.type === 'sent') {
      this.#failedTransfers.delete(to)
      const { index } = snapshot
      const summary = `sent the snapshot at index ${index} to node ${peer}`
      logCompletion(this.#options, summary, { peer, index }, startedAt)
    } else if (result.type === 'failed' && this.#isNeeded(message)) {
      // A snapshot that a newer one has replaced may be unreadable only because its data has been deleted.
      const isDamaged = result.isUnreadable && snapshot.index >= (this.#snapshotter.latest?.index ?? 0)
      const { count, damaged } = this.#countFailedTransfer(to, isDamaged)
      const keepsFailing = count >= failuresBeforeWarning
      await this.#handleFailedTransfer(snapshot, to, { error: result.error, isDamaged, keepsFailing })
      // The core would retry at the first heartbeat after the report, but the cause is likely to last longer.
      // Each attempt after damaged data costs a whole new snapshot, so those attempts back off.
      await tasks.sleep(isDamaged ? retryDelayMs(electionTimeoutMs, damaged - 1) : electionTimeoutMs)
    }
    const status = result.type === 'sent' ? 'finish' : 'failure'
    if (this.#isNeeded(message)) core.request((raw) => raw.reportSnapshot(to, status))

    // End the transfer. The last transfer to end decides whether the follower copy is still needed.
    if (this.#outgoing.get(to) === message) this.#outgoing.delete(to)
    if (this.#outgoing.size > 0) return
    if (result.type === 'failed' && this.#mayNeedSnapshot(to)) this.#keepCopyFor(to)
    else await this.#snapshotter.setFollowerCopy(null)
  }

  /** A transfer is obsolete once a later message has replaced it, or the core no longer waits for it. */
  #isNeeded(message: MsgSnap): boolean {
    const { lifecycle, core } = this.#parts
    if (lifecycle.hasStopped() || this.#outgoing.get(message.to) !== message) return false
    const { term, progress } = core.status()
    return term === message.term && progress.find(({ id }) => id === message.to)?.state === 'StateSnapshot'
  }

  #mayNeedSnapshot(follower: NodeId): boolean {
    const { progress } = this.#parts.core.status()
    return progress.some(({ id, state }) => id === follower && state !== 'StateReplicate')
  }

  /**
   * Keeps the follower copy after a failed transfer, for the next attempt. No attempt follows if the follower
   * is removed or catches up, or if this node steps down. The copy is then deleted, because an idle node
   * would otherwise keep the copy forever.
   */
  #keepCopyFor(follower: NodeId): void {
    const { lifecycle, tasks } = this.#parts
    // The callback returns true to stop polling. A new transfer takes over the responsibility for the copy.
    tasks.pollAfterPasses(() => {
      if (this.#outgoing.size > 0 || lifecycle.hasStopped()) return true
      if (this.#mayNeedSnapshot(follower)) return false
      void tasks.spawn(this.#snapshotter.setFollowerCopy(null))
      return true
    })
  }

  /** Logs a failed transfer. If the snapshot's data is damaged, also arranges to replace the snapshot. */
  async #handleFailedTransfer(
    snapshot: Snapshot,
    follower: NodeId,
    { error, isDamaged, keepsFailing }: { error: unknown; isDamaged: boolean; keepsFailing: boolean },
  ): Promise<void> {
    const { log } = this.#options
    const { core, peers } = this.#parts
    const { index } = snapshot
    const peer = peers.nameOf(follower)
    // The index stays out of the message text, because the logger only suppresses identical messages.
    const problem = `could not send a snapshot to node ${peer}: ${withoutFix(error)}`
    const fields = { peer, index, err: error }

    if (!isDamaged && keepsFailing) return void log('warn', `${problem}; the transfer keeps failing`, fields)
    if (!isDamaged) return void log(error instanceof RefusedError ? 'info' : 'warn', problem, fields)

    log('warn', `${problem}; replacing it with a new snapshot`, fields)
    // The snapshot in the log can only be replaced at a later index, so an idle leader appends an empty
    // entry.
    if (core.status().lastIndex === index) core.request((raw) => raw.propose(new Uint8Array()))
    await this.#snapshotter.markUnreadable(snapshot)
  }

  /** Records a failed transfer, and returns the failures since that follower's last success. */
  #countFailedTransfer(follower: NodeId, isDamaged: boolean): Failures {
    const counts = this.#failedTransfers
    // The followers that have caught up or left are forgotten, so the map does not grow.
    for (const id of counts.keys()) if (!this.#mayNeedSnapshot(id)) counts.delete(id)

    const { count, damaged } = counts.get(follower) ?? { count: 0, damaged: 0 }
    const failures = { count: count + 1, damaged: isDamaged ? damaged + 1 : damaged }
    counts.set(follower, failures)
    return failures
  }

  /**
   * Returns a snapshot with data at or after the index in `message`, and takes a copy if necessary. Returns
   * `null` if the transfer is no longer needed.
   */
  async #findReadable(message: MsgSnap): Promise<Snapshot | null> {
    const { tasks, applier } = this.#parts
    const snapshotter = this.#snapshotter
    const canCopy = (): boolean => this.#capture.isPossible() && applier.index >= message.snapshot.index
    for (;;) {
      const readable = snapshotter.snapshotToSend(message.snapshot)
      if (readable !== null) return readable
      if (canCopy())
        await this.#capture.exclusively(async () => snapshotter.setFollowerCopy(await snapshotter.takeCopy()))
      else await tasks.waitUntil(() => canCopy() || !this.#isNeeded(message))
      if (!this.#isNeeded(message)) return null
    }
  }
}
