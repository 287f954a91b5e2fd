/** Passes the bytes of a snapshot to the state machine. */

import { concatChunks } from '../../common/chunks.ts'
import { callStateMachine, StateMachineError } from '../../common/errors.ts'
import type { AnyStateMachine, VersionContext } from '../../common/state-machine.ts'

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
