/**
 * The receiver's record of requests, which lets a sender recover from a lost message without a second
 * execution. `rpc-client.ts` is the sender's side. A sender that gets no response *polls*. The receiver then
 * repeats its response, or *cancels* a request that has not arrived: it will refuse that request, so the
 * sender can safely send another.
 *
 * The cache has one record for each process of a peer, and evicts old records. `propose`, `changeMembership`
 * and `transferLeadership` must not be executed twice. Each is valid for one term. The leader of that term
 * *pins* the sender's record: it does not evict the record before a later term, and therefore knows whether
 * it has executed the request. No other process ever executes the request, because a node that restarts must
 * win a new term before it leads again. The cache therefore need not be durable.
 *
 * Only the leader of its term cancels such a request. All other requests are idempotent, so any process may
 * cancel them: a second execution after a restart is harmless.
 *
 * A full record forgets its oldest responses. A poll for a forgotten proposal gets the answer `unknown`. The
 * proposal then stays pending until its entry or one of a later term is applied, or it times out. A command
 * of a client session is deduplicated, so it is submitted again at once.
 */

import { decodeText } from '../../../codec/bytes.ts'
import { RefusedError } from '../../../common/api/errors.ts'
import { isThenable } from '../../../common/time/async.ts'
import type { NodeId, Term } from '../../../core/types.ts'
import type { Config } from '../../runtime/config.ts'
import type { RequestId, RpcResponses } from './rpc.ts'

/** What this node can promise about the executions of a request. */
export type Deduplication =
  /** The request may be executed twice, so it does not matter whether this node remembers it. */
  | { readonly kind: 'idempotent' }
  /**
   * The request must not be executed twice. This node leads the request's term and the sender is a member, so
   * this node pins the sender's record, up to a limit of pinned records.
   */
  | { readonly kind: 'leader'; readonly term: Term }
  /**
   * The request must not be executed twice, but this node is not the sender's leader in that term. A missing
   * record proves nothing.
   */
  | { readonly kind: 'not-leader' }

/** The record of one process of a peer. */
interface Sender {
  /** By sequence number: the response, or its promise while the request is in progress. */
  readonly requests: Map<number, Uint8Array | Promise<Uint8Array> | 'cancelled'>
  /**
   * Requests with lower sequence numbers may have been forgotten, so they are neither executed nor cancelled.
   */
  floor: number
  /** The latest term for which the record was pinned. */
  pinnedTerm: Term | null
}

export class ResponseCache {
  readonly #options: Config<'limits'>
  readonly #senders = new Map<string, Sender>()
  /** The attempts to pin a record in the latest term, including those beyond the limit in `#pin`. */
  #pinned = { term: 0, count: 0 }

  constructor(options: Config<'limits'>) {
    this.#options = options
  }

  /**
   * Executes a request, unless it has been executed or cancelled.
   * @param execute - must not reject
   * @throws RefusedError if the request has been cancelled
   */
  async serve(
    peer: NodeId,
    id: RequestId,
    deduplication: Deduplication,
    execute: () => Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    const [, sequence] = id
    const { requests, floor } = this.#prepareSender(peer, id, deduplication)
    const known = requests.get(sequence)
    if (known === 'cancelled')
      throw new RefusedError('unreachable', 'The request has arrived after its cancellation')
    if (known !== undefined) return known
    if (sequence < floor) throw new Error('The request has arrived too late')
    const execution = execute()
    requests.set(sequence, execution)
    const response = await execution
    // The response moves to the end of the map, so that a slow request's response is not evicted first.
    if (requests.has(sequence)) {
      requests.delete(sequence)
      requests.set(sequence, response)
    }
    return response
  }

  /**
   * Returns the state of a request, and cancels the request if it has not arrived. The request may merely be
   * delayed, and would otherwise be executed in addition to the request that the peer sends in its place.
   */
  poll(peer: NodeId, id: RequestId, deduplication: Deduplication): RpcResponses['poll'] {
    const [, sequence] = id
    const sender = this.#prepareSender(peer, id, deduplication)
    const request = sender.requests.get(sequence)
    if (isThenable(request)) return 'pending'
    if (request === 'cancelled') return 'cancelled'
    if (request !== undefined) return { response: decodeText(request) }
    // Only a pinned record proves that the request was not executed. Other records may have been evicted.
    const isRecordComplete =
      deduplication.kind === 'leader' && sender.pinnedTerm === deduplication.term && sequence >= sender.floor
    if (!isRecordComplete && deduplication.kind !== 'idempotent') return 'unknown'
    sender.requests.set(sequence, 'cancelled')
    return 'cancelled'
  }

  /** Returns the record of a process, after pinning it on a leader and making room for one more request. */
  #prepareSender(peer: NodeId, [process, , oldestPending]: RequestId, deduplication: Deduplication): Sender {
    const key = `${peer} ${process}`
    const sender = this.#senders.get(key) ?? this.#addSender(key)
    if (deduplication.kind === 'leader') this.#pin(sender, deduplication.term)

    // Forget the requests that the process no longer awaits and, if the record is full, the oldest responses.
    const { requests } = sender
    sender.floor = Math.max(sender.floor, oldestPending)
    for (const [sequence, request] of requests) {
      const isAwaited = sequence >= oldestPending
      if (isAwaited && requests.size <= this.#options.limits.maxCachedResponses) break
      if (isAwaited && isThenable(request)) continue
      requests.delete(sequence)
      sender.floor = Math.max(sender.floor, sequence + 1)
    }
    return sender
  }

  #pin(sender: Sender, term: Term): void {
    if (sender.pinnedTerm === term) return
    if (this.#pinned.term !== term) this.#pinned = { term, count: 0 }
    this.#pinned.count++
    // At most half of the records are pinned, so that `#addSender` finds records that it may evict.
    if (this.#pinned.count <= this.#options.limits.maxCachedSenders / 2) sender.pinnedTerm = term
  }

  /** Adds a record, after evicting the oldest records that are not pinned if the cache is full. */
  #addSender(key: string): Sender {
    for (const [other, { pinnedTerm }] of this.#senders) {
      if (this.#senders.size < this.#options.limits.maxCachedSenders) break
      if (pinnedTerm !== this.#pinned.term) this.#senders.delete(other)
    }
    const sender: Sender = { requests: new Map(), floor: 0, pinnedTerm: null }
    this.#senders.set(key, sender)
    return sender
  }
}
