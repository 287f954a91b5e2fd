import { checkBytes } from '../base/validate.ts'
import { ByteWriter } from './bytes.ts'

const chunkBytes = 1024 * 1024

/**
 * Copies a stream into chunks of 1 MiB; the last chunk may be shorter. The source may reuse its buffer.
 *
 * A snapshot may have a chunk for each row. Storing those separately would be slow, because even a small
 * chunk takes at least one turn of the event loop.
 */
export async function* joinChunks(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const joined = new ByteWriter()
  for await (let chunk of chunks) {
    checkBytes('chunk', chunk)
    while (joined.length + chunk.length >= chunkBytes) {
      const missing = chunkBytes - joined.length
      yield joined.raw(chunk.subarray(0, missing)).take(chunkBytes)
      chunk = chunk.subarray(missing)
    }
    joined.raw(chunk)
  }
  if (joined.length > 0) yield joined.view()
}
