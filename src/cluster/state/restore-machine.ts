/**
 * The two steps of the applier's restore that must read a snapshot to its end: `readVerified` to reach the
 * checksum, and `restoreMachine` to learn whether the state machine has read everything.
 */

import { isObject } from '../../base/validate.ts'
import { callStateMachine, StateMachineError } from '../../common/api/errors.ts'
import type { AnyStateMachine, VersionContext } from '../../common/api/state-machine.ts'
import { ChunkReader, concatChunks } from '../../common/encoding/chunks.ts'

/**
 * Calls `load` with a reader of `source`, and then reads the rest of `source`, even if `load` has failed. The
 * checksum is verified after the last chunk, so corruption is reported instead of the error that the bad
 * data caused.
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

  // A chunk that arrives after `restoreFrom` has returned is late. That includes a chunk that goes to a
  // reader which the state machine has left running, so every read goes through `next`.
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

  // The remaining chunks are read only so that `next` sees them.
  while ((await next()) !== null) continue
  if (!restore.hasLateChunk) return
  const message =
    '`restoreFrom` returned before it had read the whole snapshot; await the end of whatever reads the chunks, and also read those that you do not need'
  throw new StateMachineError('restore', new EarlyReturnError(message))
}

class EarlyReturnError extends Error {}

/**
 * Returns whether the state machine may have thrown in order to keep its data. After the other failures, not
 * even an unchanged snapshot shows that the data is intact. A reader that was left running can still change
 * it, and after a failed system call, the snapshot may come from a cache of a file that is truncated.
 */
export function mayBeRefusal(error: unknown): boolean {
  if (!(error instanceof StateMachineError)) return false
  const { cause } = error
  return !(cause instanceof EarlyReturnError || (isObject(cause) && 'syscall' in cause))
}
