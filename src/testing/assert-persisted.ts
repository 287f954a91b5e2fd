/** A check of the order in which a Ready loop writes and sends. */

import { unexpectedArgumentError } from '../base/errors.ts'
import type { LogReader } from '../core/log/log-reader.ts'
import type { Message } from '../core/messages.ts'
import { ConformanceError } from './assert.ts'

/**
 * Asserts that `storage` has the vote or the entries that `message` reports. In a test of a Ready loop, call
 * it for each message at the moment when the loop sends it. It detects a loop that sends `persistedMessages`,
 * or the `responses` of a `storageAppend`, before the write. It cannot detect a missing fsync.
 * @param storage - the storage of the sender, `message.from`
 * @throws ConformanceError (`ERR_CONFORMANCE`) if the storage lacks what the message reports
 * @throws UsageError (`ERR_INVALID_ARGUMENT`) if `message` is not a single message
 *
 * @remarks
 * A loop that sends too early loses a vote or a committed entry only if it crashes between the two steps, so
 * a test with random crashes rarely finds the mistake.
 *
 * The function checks vote requests, granted votes and acknowledgments of entries or snapshots (figure 2 of
 * the Raft paper). Other messages pass, and so does a message of an earlier term than the stored one. The
 * function cannot see:
 *
 * - A missing fsync, or a missing `await` if the storage shows a write before the write is durable. Test with
 *   a storage that shows a write only when it completes, and check the real storage with `storageSuite`.
 * - An early acknowledgment of entries that replace stored ones, if the term is already stored and the log
 *   does not grow. The message has only the index of the last entry.
 * - Mistakes in other steps, such as applying entries before the write.
 *
 * @example
 * ```ts
 * import type { PeerMessage, Storage } from 'quorate-raft'
 * import { assertPersisted } from 'quorate-raft/testing'
 *
 * // Returns the `send` function for the Ready loop of one node.
 * function createSend(storage: Storage, network: PeerMessage[]) {
 *   return (message: PeerMessage) => {
 *     assertPersisted(storage, message)
 *     network.push(message)
 *   }
 * }
 * ```
 */
export function assertPersisted(storage: LogReader, message: Message): void {
  // An array of messages would otherwise pass without a check.
  if (typeof (message as Partial<Message> | null)?.type !== 'string')
    throw unexpectedArgumentError('message', 'a message', 'Call assertPersisted for each message', message)

  const isVote = message.type === 'MsgVote' || (message.type === 'MsgVoteResp' && !message.reject)
  const isAcknowledgment = message.type === 'MsgAppResp' && !message.reject
  if (!isVote && !isAcknowledgment) return

  // A correct loop may send a message late, when a later term has replaced the vote or the entries. Within
  // one term, a vote never changes and acknowledged entries are never truncated (§5.2, §5.3).
  const { term, vote } = storage.hardState() ?? { term: 0, vote: null }
  if (term > message.term) return

  const violation = (reported: string, stored: string): ConformanceError =>
    new ConformanceError(
      `Node ${message.from} sent a ${message.type} that reports ${reported}, but its storage has ${stored}. ` +
        'Send persistedMessages (step 3 of the Ready loop) only after the write (step 2) has completed. ' +
        'With asyncStorageWrites, the same applies to the responses of storageAppend',
    )
  if (term < message.term) throw violation(`term ${message.term}`, `term ${term}`)

  if (isAcknowledgment) {
    const lastIndex = storage.lastIndex()
    if (lastIndex < message.match)
      throw violation(`entries up to index ${message.match}`, `entries up to index ${lastIndex}`)
  } else {
    const candidate = message.type === 'MsgVote' ? message.from : message.to
    if (vote !== candidate)
      throw violation(`a vote for node ${candidate}`, vote === null ? 'no vote' : `a vote for node ${vote}`)
  }
}
