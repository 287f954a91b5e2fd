/** Appends entries to the log of a leader, or refuses all of them. */

import { overloadedError, RefusedError } from '../../common/errors.ts'
import type { ClusterTime } from '../../common/state-machine.ts'
import type { EntryId, LogIndex, Term } from '../../core/types.ts'
import { CommitLatency } from '../api/metrics.ts'
import type { Peers } from '../peers/identity/peers.ts'
import { indexesPerMs, maxWallTime } from '../peers/time/skip-rate.ts'
import type { Timekeeper } from '../peers/time/timekeeper.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle, CoreRequests } from '../runtime/core-handle.ts'
import type { WriteQueue } from '../runtime/write-queue.ts'
import type { Applier } from '../state/applier.ts'
import { decodeEnvelopes, encodeEnvelope, hasTime, type Operation, setTime } from '../state/envelope.ts'

type Options = Config<'id' | 'clock' | 'maxPendingBytes' | 'startsRevisionsFromTime'>

interface Parts {
  readonly core: Pick<CoreHandle, 'status'>
  readonly writes: Pick<WriteQueue, 'isFull'>
  readonly applier: Pick<Applier, 'term' | 'revision'>
  readonly peers: Pick<Peers, 'nameOf'>
  readonly timekeeper: Pick<Timekeeper, 'isReady' | 'prepare' | 'stamp'>
}

export class Appender {
  readonly commitLatency: CommitLatency
  readonly #options: Options
  readonly #parts: Parts
  #lastChange: EntryId = { index: 0, term: 0 }

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.commitLatency = new CommitLatency(options.clock)
  }

  /**
   * Returns the index of the last entry of `term` that may change the state machine or the revision, or 0 if
   * there is none. Checksums and membership changes affect neither.
   */
  lastChangeIndex(term: Term): LogIndex {
    return this.#lastChange.term === term ? this.#lastChange.index : 0
  }

  /**
   * Appends entries as the leader of `term`, and returns the index of the first.
   * @param time - the time that the commands in the entries have seen. The default is the present
   * @throws RefusedError if nothing was appended
   */
  append(raw: CoreRequests, entries: readonly Uint8Array[], term: Term, time?: ClusterTime): LogIndex {
    this.assertCanAppend(term)
    const isChange = time !== undefined || hasOperation(entries, hasTime)
    // Closing a session has no time, but takes a revision, even if the session is from an earlier cluster.
    if (this.mustStartRevisions(term) && (isChange || hasOperation(entries, closesSession)))
      this.startRevisions(raw, term)
    if (isChange) setTime(entries, time ?? this.#parts.timekeeper.stamp(term))
    return this.#propose(raw, entries, term, isChange)
  }

  /** Returns whether {@link Appender.startRevisions} must precede the next change. */
  mustStartRevisions(term: Term): boolean {
    const isFirstChange = this.#parts.applier.revision === 0 && this.lastChangeIndex(term) === 0
    return isFirstChange && this.#options.startsRevisionsFromTime === true
  }

  /**
   * Makes the revisions of a new cluster start from the agreed time, so that they exceed the fencing tokens
   * of every earlier cluster. This waits for the first change, because until then a member with a wrong clock
   * may be the only voter.
   * @throws RefusedError if nothing was appended
   */
  startRevisions(raw: CoreRequests, term: Term): void {
    const now = Math.max(0, Math.floor(this.#parts.timekeeper.stamp(term).timestamp))
    if (now > maxWallTime) {
      const problem = `Cannot derive the first revision from the cluster's time, which is in the year ${new Date(now).getUTCFullYear()}`
      throw new RefusedError('wrong-clock', problem)
    }
    const operation = { type: 'startRevisions', revision: now * indexesPerMs } as const
    this.#propose(raw, [encodeEnvelope({ incarnation: 0, proposal: 0, operation })], term, true)
  }

  #propose(raw: CoreRequests, entries: readonly Uint8Array[], term: Term, isChange: boolean): LogIndex {
    const { id } = this.#options
    const { peers } = this.#parts
    const { index, dropped } = raw.proposeWithoutCopy(entries)
    if (index !== undefined) {
      const lastIndex = index + entries.length - 1
      if (isChange) this.#lastChange = { index: lastIndex, term }
      this.commitLatency.appended(lastIndex)
      return index
    }
    if (dropped === 'index-overflow') throw overloadedError('The log of the leader has no index left')
    throw new RefusedError('transferring', `Node ${peers.nameOf(id)} is giving up leadership`)
  }

  /** @throws RefusedError if `append` is certain to refuse */
  assertCanAppend(term: Term): void {
    const { id, maxPendingBytes } = this.#options
    const { core, peers, writes } = this.#parts
    this.assertLeader(term)
    if (writes.isFull) throw overloadedError(`The disk of node ${peers.nameOf(id)} is behind with its writes`)
    // The last batch may exceed the limit. If each batch had to fit, as with the core's `maxUncommittedSize`,
    // a steady trickle of small entries would keep a large entry out forever.
    if (core.status().uncommittedSize >= maxPendingBytes)
      throw overloadedError('The leader has `maxPendingBytes` of entries to apply')
  }

  /** @throws RefusedError unless this node is the established leader of `term` */
  assertLeader(term: Term): void {
    const { id } = this.#options
    const { core, applier, peers, timekeeper } = this.#parts
    const { role, term: currentTerm } = core.status()
    // A submission is valid only in its own term. Once the proposer has applied an entry of a later term, the
    // proposer concludes that the submission is lost and submits the commands again. If a delayed copy of the
    // first request were still appended, by this node after its re-election, the commands would
    // be applied twice.
    //
    // The leader also waits until it has applied an entry of its own term. Before that, the leader may not
    // know that the proposer has been removed from the cluster, and may not know the time of
    // the last command.
    const isEstablished = role === 'leader' && currentTerm === term && applier.term >= term
    if (isEstablished) timekeeper.prepare(term)
    if (!isEstablished || !timekeeper.isReady) {
      throw new RefusedError(
        'not-leader',
        `Node ${peers.nameOf(id)} is not the established leader of term ${term}`,
      )
    }
  }
}

function hasOperation(entries: readonly Uint8Array[], matches: (operation: Operation) => boolean): boolean {
  return entries.some((data) => decodeEnvelopes(data).some(({ operation }) => matches(operation)))
}

function closesSession({ type }: Operation): boolean {
  return type === 'closeSession'
}
