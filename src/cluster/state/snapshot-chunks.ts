/** Reads the bytes that a state machine returns as its snapshot. */

import { StateMachineError } from '../../common/errors.ts'
import type { SnapshotBytes } from '../../common/state-machine.ts'
import { describeValue } from '../../core/errors.ts'
import { isBytes, isObject } from '../../core/validate.ts'

/** This module also runs in browsers, so it cannot import `node:stream`. */
interface NodeStream {
  on(event: 'error', listener: () => void): unknown
  destroy(): unknown
}

/**
 * Passes the chunks of `header` and `source` to `save`. Calls `onEnd` once `source` has been read to its end.
 *
 * A stream opens its file when it is created, but `for await` handles its errors and closes it only from the
 * first read on. `save` opens its own file before that read. Without a listener, an error of the stream in
 * that time would end the process. If `save` failed in that time, the stream would stay open.
 *
 * Reading the first chunk early would not do: a generator that creates a stream and then yields a header
 * would be suspended for the same time, with the same faults.
 * @throws StateMachineError if `source` fails
 */
export async function withSnapshotChunks<T>(
  header: Iterable<Uint8Array>,
  source: SnapshotBytes,
  onEnd: () => void,
  save: (chunks: AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T> {
  // The stream keeps the error, and its first read throws it.
  if (isNodeStream(source)) source.on('error', () => {})

  try {
    return await save(serialize(header, source, onEnd))
  } catch (error) {
    if (isNodeStream(source)) source.destroy()
    else if (isWebStream(source)) source.cancel().catch(() => {})
    throw error
  }
}

async function* serialize(
  header: Iterable<Uint8Array>,
  bytes: SnapshotBytes,
  onEnd: () => void,
): AsyncGenerator<Uint8Array> {
  yield* header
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

function isNodeStream(source: unknown): source is NodeStream {
  return isObject(source) && 'pipe' in source && 'on' in source && 'destroy' in source
}

function isWebStream(source: unknown): source is { cancel(): Promise<void> } {
  return isObject(source) && 'getReader' in source
}
