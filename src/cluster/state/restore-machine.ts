/**
 * Two helpers for restoring a snapshot. Both read it to its end: `readVerified` to reach the checksum, and
 * `restoreMachine` to learn whether the state machine has read everything.
 */

import { isObject } from '../../base/validate.ts'
import { callStateMachine, StateMachineError } from '../../common/api/errors.ts'
import type { AnyStateMachine, VersionContext } from '../../common/api/state-machine.ts'
import { ChunkReader, concatChunks } from '../../common/encoding/chunks.ts'

/**
 * Calls `load` with a reader of `source`, and then reads the rest of `source`, even if `load` has failed.
 * `source` verifies the checksum after its last chunk, so the caller learns of the corruption rather than of
 * the error that the corrupt data caused in `load`.
 * @throws the error of `source`, unchanged, or else the error of `load`
 */
export async function readVerified<T>(
  source: AsyncIterator<Uint8Array>,
  load: (reader: ChunkReader) => Promise<T>,
): Promise<T> {
  // `load` may wrap or swallow an error of `source`, so that error is recorded here.
  let readFailure: { readonly error: unknown } | undefined
  const next = (): Promise<IteratorResult<Uint8Array>> =>
    source.next().catch((error: unknown) => {
      readFailure = { error }
      throw error
    })

  const [loaded] = await Promise.allSettled([
    load(new ChunkReader({ [Symbol.asyncIterator]: () => ({ next }) })),
  ])
  if (readFailure !== undefined) throw readFailure.error
  let chunk = await source.next()
  while (chunk.done !== true) chunk = await source.next()
  if (loaded.status === 'rejected') throw loaded.reason
  return loaded.value
}

/**
 * Passes the chunks to the state machine's `restoreFrom`, or else joins them for its `restore`.
 * @throws StateMachineError if the state machine fails, or returns before it has read every byte. After a
 * forgotten `await`, the node would otherwise apply commands to a part of the state
 */
export async function restoreMachine(
  machine: AnyStateMachine,
  chunks: AsyncGenerator<Uint8Array>,
  context: VersionContext,
): Promise<void> {
  if (machine.restoreFrom === undefined)
    return callStateMachine('restore', async () => machine.restore?.(await concatChunks(chunks), context))

  // A chunk is late if it arrives after `restoreFrom` has returned. Every read goes through `next`, which
  // therefore also detects a late chunk that goes to a reader that the state machine has left running.
  const restore = { hasReturned: false, hasLateChunk: false }
  async function next(): Promise<Uint8Array | null> {
    const { done, value } = (await chunks.next()) as IteratorResult<Uint8Array, undefined>
    if (done === true) return null
    if (restore.hasReturned && value.length > 0) restore.hasLateChunk = true
    return value
  }
  // If the state machine breaks out of its loop, that closes only this generator, and not `chunks`.
  async function* forMachine(): AsyncGenerator<Uint8Array> {
    for (let chunk = await next(); chunk !== null; chunk = await next()) yield chunk
  }

  await callStateMachine('restore', async () => {
    await machine.restoreFrom?.(forMachine(), context)
    restore.hasReturned = true
  })

  // Any bytes that remain set `hasLateChunk`.
  while ((await next()) !== null) continue
  if (!restore.hasLateChunk) return
  const message =
    '`restoreFrom` returned before it had read the whole snapshot; await the end of whatever reads the chunks, and also read those that you do not need'
  throw new StateMachineError('restore', new EarlyReturnError(message))
}

class EarlyReturnError extends Error {}

/**
 * Returns whether a failed restore may be a deliberate refusal by the state machine. The caller then takes a
 * snapshot to check whether the previous data is intact. That check is unreliable after two kinds of failure,
 * which therefore do not count:
 * - `restoreFrom` returned early. A reader that it left running can still change the data.
 * - A system call failed. A file may be truncated while the snapshot still reads its cached contents.
 */
export function mayBeRefusal(error: unknown): boolean {
  if (!(error instanceof StateMachineError)) return false
  const { cause } = error
  return !(cause instanceof EarlyReturnError || (isObject(cause) && 'syscall' in cause))
}
