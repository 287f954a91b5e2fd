/** Gets proposals into the log: appends them on the leader, and forwards them from a follower. */

import { describeCause } from '../../core/errors.ts'
import type { LogIndex, Term } from '../../core/types.ts'
import { isRetryable, RefusedError } from '../api/errors.ts'
import { CommitLatency } from '../api/metrics.ts'
import type { Peers } from '../cluster/peers.ts'
import type { RpcClient, RpcResponses } from '../cluster/rpc.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle, CoreRequests } from '../runtime/core-handle.ts'
import { type Lifecycle, removal } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Ticker } from '../runtime/ticker.ts'
import type { RequestContext } from '../runtime/waiters.ts'
import type { WriteQueue } from '../runtime/write-queue.ts'
import type { Applied, Applier } from '../state/applier.ts'
import { decodeEnvelope, type Operation, setTimestamp } from '../state/envelope.ts'
import type { Proposals, Submission } from './proposals.ts'

type Options = Config<
  | 'id'
  | 'clock'
  | 'codecs'
  | 'forward'
  | 'latencies'
  | 'tickMs'
  | 'electionTimeoutMs'
  | 'maxPendingEntries'
  | 'maxMessageBytes'
>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly core: CoreHandle
  readonly ticker: Pick<Ticker, 'recordActivity'>
  readonly writes: Pick<WriteQueue, 'age'>
  readonly applier: Pick<Applier, 'term' | 'hasBacklog'>
  readonly peers: Pick<Peers, 'nameOf'>
  readonly rpc: RpcClient
  readonly proposals: Proposals
}

const maxBatchBytes = 4 * 1024 * 1024
/** Keeps the response small if every command of a batch is undecodable. */
const maxProblemLength = 200

export class Proposer {
  readonly #options: Options
  readonly #parts: Parts
  readonly #commitLatency: CommitLatency
  /** Delays the next submission after a refusal. */
  #submitAt = -Infinity

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.#commitLatency = new CommitLatency(options.clock, options.latencies.commit)
  }

  /**
   * Queues an operation for the next pass, and resolves when this node has applied it.
   * @throws RefusedError if the node does not accept requests, or too many are pending
   */
  propose(operation: Operation, context: RequestContext): Promise<Applied<unknown>> {
    const { lifecycle, ticker, tasks, proposals } = this.#parts
    lifecycle.assertServing()
    ticker.recordActivity()
    tasks.wake()
    return proposals.add(operation, context)
  }

  /** Submits one batch of the queued proposals, if a leader can take it now. Part of each pass. */
  submit(raw: CoreRequests): void {
    const { id, clock, tickMs, forward, maxPendingEntries, maxMessageBytes } = this.#options
    const { lifecycle, tasks, core, writes, applier, peers, proposals } = this.#parts
    if (proposals.queued === 0 || lifecycle.isRemoved || clock.now() < this.#submitAt) return
    const { leader, term } = core.status()
    if (leader === null) return
    if (leader === id) {
      // Proposals that arrive during a write form the next batch. The time limit lets followers commit if the disk stalls.
      const isWriting = (writes.age ?? Infinity) < tickMs
      if (isWriting || applier.term < term) return
    } else if (!forward)
      return proposals.refuseQueued(
        new RefusedError('not-leader', `Node ${peers.nameOf(id)} is not the leader`, leader),
      )
    const maxBytes = Math.min(maxBatchBytes, maxMessageBytes / 4)
    const submission = proposals.submit(leader, term, maxPendingEntries, maxBytes)
    const entries = submission.proposals.map(({ data }) => data)
    if (leader !== id) void this.#forward(submission, entries)
    else {
      try {
        proposals.appended(submission, this.#append(raw, entries, term))
      } catch (error) {
        if (!(error instanceof RefusedError)) throw error
        this.#submissionFailed(submission, error)
      }
    }
    if (proposals.queued > 0) tasks.wake()
  }

  /**
   * Appends a follower's proposals, or none of them if a command cannot be decoded. The follower has checked that with its
   * own codec, but during an upgrade the leader's may differ.
   * @throws RefusedError if the node cannot append entries now
   * @throws RangeError if the request is malformed
   */
  appendForwarded(entries: readonly Uint8Array[], term: Term): RpcResponses['propose'] {
    if (entries.length === 0) throw new RangeError('malformed propose request')
    const undecodable: [number, string][] = []
    for (const [position, data] of entries.entries()) {
      const { operation } = decodeEnvelope(data)
      try {
        if (operation.type === 'command') this.#options.codecs.command.decode(operation.command)
      } catch (error) {
        undecodable.push([position, describeCause(error).slice(0, maxProblemLength)])
      }
    }
    if (undecodable.length > 0) return { undecodable }
    return { index: this.#parts.core.request((raw) => this.#append(raw, entries, term)) }
  }

  committed(index: LogIndex): void {
    this.#commitLatency.committed(index)
  }

  leaderChanged(): void {
    const { core, proposals } = this.#parts
    this.#submitAt = -Infinity
    this.#commitLatency.leaderChanged()
    if (core.leader !== null) proposals.leaderElected(core.leaderTerm)
  }

  /** Cancels the proposals of a removed node once it has applied its last entry, since no further ones will arrive. */
  onTimer(): void {
    const { lifecycle, core, applier, proposals } = this.#parts
    if (lifecycle.isRemoved && core.leader !== this.#options.id && !applier.hasBacklog)
      proposals.cancelAll(removal)
  }

  async #forward(submission: Submission, entries: readonly Uint8Array[]): Promise<void> {
    const { tasks, peers, rpc, proposals } = this.#parts
    const { leader, term } = submission
    const timeoutMs = 4 * this.#options.electionTimeoutMs
    try {
      const response = await rpc.request(leader, { type: 'propose', term }, timeoutMs, entries)
      if ('index' in response) return proposals.appended(submission, response.index)
      for (const [position, problem] of response.undecodable) {
        const what = `The leader, node ${peers.nameOf(leader)}, cannot decode the command: ${problem}`
        proposals.refuseOne(submission, position, new RefusedError('undecodable-command', what, leader))
      }
      proposals.retry(submission)
      tasks.wake()
    } catch (error) {
      this.#submissionFailed(submission, error)
    }
  }

  #submissionFailed(submission: Submission, error: unknown): void {
    const { clock, tickMs } = this.#options
    const { core, proposals } = this.#parts
    if (error instanceof RefusedError && !isRetryable(error)) return proposals.refuse(submission, error)
    if (error instanceof RefusedError) proposals.retry(submission)
    else proposals.unanswered(submission)
    if (submission.leader === core.leader) this.#submitAt = clock.now() + tickMs
  }

  /**
   * Appends entries as the leader of `term`, and returns the index of the first.
   * @throws RefusedError if nothing was appended
   */
  #append(raw: CoreRequests, entries: readonly Uint8Array[], term: Term): LogIndex {
    const { id, clock, maxPendingEntries } = this.#options
    const { core, applier, peers } = this.#parts
    const { role, leader, lastIndex, applied, term: currentTerm } = core.status()
    // A submission is valid only in its own term. Once the proposer has applied an entry of a later term, it concludes that
    // the submission is lost and submits the commands again. If a delayed copy of the first request were still appended,
    // by this node after its re-election, the commands would be applied twice.
    //
    // The leader also waits until it has applied an entry of its own term. Before that, it may not know that the proposer
    // has been removed from the cluster.
    if (role !== 'leader' || currentTerm !== term || applier.term < term)
      throw new RefusedError(
        'not-leader',
        `Node ${peers.nameOf(id)} is not the established leader of term ${term}`,
        leader,
      )
    const timestamp = clock.wallTime()
    for (const data of entries) setTimestamp(data, timestamp)
    const pending = lastIndex - applied
    const isFull = pending > 0 && pending + entries.length > maxPendingEntries
    const { index, dropped } = isFull
      ? { index: undefined, dropped: 'overloaded' }
      : raw.proposeBatch(entries)
    if (index !== undefined) {
      this.#commitLatency.appended(index + entries.length - 1)
      return index
    }
    if (dropped === 'overloaded' || dropped === 'index-overflow')
      throw new RefusedError('overloaded', `The leader has ${pending} entries that are not applied yet`, id)
    throw new RefusedError('transferring', `Node ${peers.nameOf(id)} is giving up leadership`, id)
  }
}
