/**
 * Connects the streams of Node.js to `snapshot` and `restoreFrom`. To combine streams, use `stream.pipeline`,
 * because `pipe` does not pass errors on.
 */

import { PassThrough, pipeline, promises, Readable } from 'node:stream'

/**
 * Lets `snapshot` return a stream, as in `chunksOf(() => createReadStream(file))`. Some streams emit their
 * data, or end, before anyone reads them, and a generator starts only when the node is ready to read. Return
 * a web stream directly, without a generator or `pipeline`.
 *
 * Do not omit `pipeline`. Some streams close without an error when they fail, as tar-fs 2 does if a file
 * vanishes. A bare `yield*` takes that for the end, and the node would store a truncated snapshot, from which
 * it cannot restart.
 *
 * Archive only a directory that cannot change, such as a checkpoint of your database. If a file vanishes,
 * tar-fs 3 can omit the remaining files and still end normally. Neither `pipeline` nor the node can detect
 * that.
 */
export async function* chunksOf(createStream: () => AsyncIterable<unknown>): AsyncGenerator<Uint8Array> {
  const stream = createStream()
  yield* pipeline(stream, new PassThrough(), () => {}) // `yield*` throws any error.
}

/**
 * Writes the chunks of `restoreFrom`, as the Buffers that some streams need.
 *
 * The destination must fail unless it has stored everything. For example, the `tar` package skips a file that
 * it cannot write unless you pass `strict: true`, and before version 8 it can truncate the last file even
 * then. Only a checksum reveals an incomplete restore.
 */
export async function writeChunks(
  chunks: AsyncIterable<Uint8Array>,
  destination: NodeJS.WritableStream,
): Promise<void> {
  await promises.pipeline(Readable.from(chunks, { objectMode: false }), destination)
}
