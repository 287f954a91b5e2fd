/** Reads the bytes that a state machine returns as its snapshot. */

import { StateMachineError } from '../../common/errors.ts'
import type { SnapshotBytes } from '../../common/state-machine.ts'
import { describeValue } from '../../core/errors.ts'
import { isBytes, isObject } from '../../core/validate.ts'

/**
 * Passes the chunks of `header` and `source` to `save`, and closes `source` whatever the outcome. Calls
 * `onEnd` once `source` has been read to its end.
 *
 * The first chunk of `source` is read before `save` is called, because an iterator takes charge of a Node.js
 * stream only at its first read. Otherwise, a stream that failed while `save` opened its file would have no
 * error listener and would end the process, and the stream would stay open if `save` failed to open the file.
 * @throws StateMachineError if `source` fails
 */
export async function withSnapshotChunks<T>(
  header: Iterable<Uint8Array>,
  source: SnapshotBytes,
  onEnd: () => void,
  save: (chunks: AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T> {
  const chunks = readChunks(source, onEnd)
  try {
    const { done, value } = await chunks.next()
    // The first chunk waits for `save`. Meanwhile, the state machine may reuse the buffer of its chunks.
    const first = done === true ? [] : [isBytes(source) ? value : new Uint8Array(value)]
    return await save(inSequence(header, first, chunks))
  } finally {
    await chunks.return()
  }
}

async function* readChunks(bytes: SnapshotBytes, onEnd: () => void): AsyncGenerator<Uint8Array, void> {
  try {
    const isIterable = isObject(bytes) && (Symbol.iterator in bytes || Symbol.asyncIterator in bytes)
    for await (const chunk of isBytes(bytes) || !isIterable ? [bytes] : bytes) {
      if (!isBytes(chunk))
        throw new TypeError(`expected a Uint8Array or an iterable of them, got ${describeValue(chunk)}`)
      yield chunk
    }
  } catch (cause) {
    throw new StateMachineError('snapshot', cause)
  }
  onEnd()
}

async function* inSequence<T>(...parts: readonly (Iterable<T> | AsyncIterable<T>)[]): AsyncGenerator<T> {
  for (const part of parts) yield* part
}
