/**
 * Streams the data of one snapshot from the leader to a follower, over any transport (figure 13). The data is
 * divided into **parts**, and each part is sent in one request. Once the first is acknowledged, up to
 * `maxPartsInFlight` are in flight, and may arrive in any order. The follower (`snapshot-receiver.ts`)
 * answers each request once it has written the part. A transfer that fails starts again from its first byte.
 */

import { randomId } from '../../common/time/clock.ts'
import { Pipeline } from '../../common/work/pipeline.ts'
import type { MsgSnap } from '../../core/messages.ts'
import type { SnapshotStore } from '../../storage/snapshot-store.ts'
import type { RpcClient } from '../peers/rpc/rpc-client.ts'
import type { Config } from '../runtime/config.ts'
import { maxPartsInFlight, partTimeoutMs } from './snapshot-receiver.ts'

export type TransferOptions = Config<
  | 'clock'
  | 'random'
  | 'tickMs'
  | 'electionTimeoutMs'
  | 'snapshots'
  | 'limits'
  | 'raft'
  | 'maxMessageBytes'
  | 'transport'
>

/** The outcome of {@link sendSnapshot}. */
export type SendResult =
  | { readonly type: 'sent' | 'cancelled' }
  /** `isUnreadable` means that this node could not read the snapshot from its own store. */
  | { readonly type: 'failed'; readonly error: unknown; readonly isUnreadable: boolean }

/**
 * The slowest link that a transfer supports, 512 kbit/s. A part's timeout includes the time that the part
 * takes at this rate, because the transport may be unable to report its progress.
 */
const minBytesPerMs = 64

/**
 * Returns how many parts may be in flight.
 *
 * A transfer should have at least as many bytes in flight as log replication (`maxInflightBytes`). With
 * fewer, a distant follower would receive the snapshot more slowly than the log grows, and never catch up.
 *
 * However, the parts must also fit into the transport's send queue. The transport refuses a part that does
 * not fit, which restarts the transfer. With a larger window, a follower whose disk stalls now and then would
 * make every attempt fail.
 */
function maxWindowOf({ raft, transport }: TransferOptions, partBytes: number): number {
  const partsForRate = 1 + Math.ceil((raft.maxInflightBytes ?? 0) / partBytes)

  // A socket counts a whole write as queued until its last byte has left, which can double the count, so only
  // half of the queue is used. The room for one part is left to headers and other messages.
  const partsThatFit = Math.floor((transport.maxQueueBytes ?? Infinity) / 2 / partBytes) - 1

  return Math.max(1, Math.min(partsForRate, partsThatFit, maxPartsInFlight))
}

/**
 * Sends the snapshot of `message`, at no more than `snapshots.maxRate`.
 * @param store - holds the snapshot's data
 * @param pause - waits for the given milliseconds, and returns false if the transfer should be cancelled
 */
export async function sendSnapshot(
  options: TransferOptions,
  { store, rpc }: { readonly store: SnapshotStore; readonly rpc: RpcClient },
  { to, term, session, snapshot }: MsgSnap,
  pause: (ms: number) => Promise<boolean>,
): Promise<SendResult> {
  const { clock, random, limits, snapshots, maxMessageBytes, electionTimeoutMs, tickMs } = options
  const { index, confState } = snapshot
  // A part takes at most a tenth of a second at `maxRate`, so that the rate is even.
  const partBytes = Math.ceil(
    Math.min(limits.maxSnapshotChunkBytes, maxMessageBytes / 2, snapshots.maxRate / 10),
  )
  // A pipeline sends its first request alone, so the transfer has begun by the time any other part arrives.
  const pipeline = new Pipeline(clock, maxWindowOf(options, partBytes), electionTimeoutMs)

  const transfer = randomId(random)
  let offset = 0
  let nextSendAt = clock.now()

  // The outer `try` catches the errors of the store, and the inner `try` those of the requests.
  try {
    for await (const { payloads, size, isLast } of toParts(store.read(snapshot.data), partBytes)) {
      const isActive = await pause(nextSendAt - clock.now())
      if (!isActive) return { type: 'cancelled' }
      // Unused bandwidth does not accumulate beyond a tick, so there is no burst after a stall.
      nextSendAt = Math.max(nextSendAt, clock.now() - tickMs) + (1000 * size) / snapshots.maxRate

      const last = isLast ? { session, term: snapshot.term, confState } : null
      const request = { type: 'snapshot', transfer, term, index, offset, last } as const
      const timeoutMs = partTimeoutMs(electionTimeoutMs) + size / minBytesPerMs
      try {
        await pipeline.add(rpc.request(to, request, timeoutMs, payloads))
        if (isLast) await pipeline.drain()
      } catch (error) {
        return { type: 'failed', error, isUnreadable: false }
      }
      offset += size
    }
  } catch (error) {
    return { type: 'failed', error, isUnreadable: true }
  }
  return { type: 'sent' }
}

/**
 * Groups chunks into parts of `partBytes` bytes. The last part is yielded only after `chunks` has ended,
 * because the store verifies the checksum at that end.
 */
async function* toParts(
  chunks: AsyncIterable<Uint8Array>,
  partBytes: number,
): AsyncGenerator<{ payloads: Uint8Array[]; size: number; isLast: boolean }> {
  let part = { payloads: [] as Uint8Array[], size: 0, isLast: false }
  for await (const chunk of chunks) {
    for (let offset = 0; offset < chunk.length;) {
      if (part.size === partBytes) {
        yield part
        part = { payloads: [], size: 0, isLast: false }
      }
      const payload = chunk.subarray(offset, offset + partBytes - part.size)
      part.payloads.push(payload)
      part.size += payload.length
      offset += payload.length
    }
  }
  yield { ...part, isLast: true }
}
