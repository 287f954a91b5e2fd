/** Passes the bytes of a snapshot to the state machine. */

import { ChunkReader, concatChunks } from '../../common/chunks.ts'
import { callStateMachine, StateMachineError } from '../../common/errors.ts'
import type { AnyStateMachine, VersionContext } from '../../common/state-machine.ts'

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

  const progress = { hasReturned: false, hasUnreadBytes: false }
  async function next(): Promise<Uint8Array | null> {
    const { done, value } = (await chunks.next()) as IteratorResult<Uint8Array, undefined>
    if (done === true) return null
    if (progress.hasReturned && value.length > 0) progress.hasUnreadBytes = true
    return value
  }
  // A `break` ends only this generator, so that the remaining chunks can still be read below.
  async function* forMachine(): AsyncGenerator<Uint8Array> {
    for (let chunk = await next(); chunk !== null; chunk = await next()) yield chunk
  }

  await callStateMachine('restore', async () => {
    await machine.restoreFrom?.(forMachine(), context)
    progress.hasReturned = true
  })
  while ((await next()) !== null);
  if (!progress.hasUnreadBytes) return
  const message =
    '`restoreFrom` returned before it had read the whole snapshot; await the end of whatever reads the chunks, and also read those that you do not need'
  throw new StateMachineError('restore', new Error(message))
}
