/**
 * Saves the data of an on-disk state machine to a file before the cluster's snapshot first replaces it. If an
 * empty server has created the cluster and the server with the data joins it, that file is the only copy.
 */

import { createHash } from 'node:crypto'
import { isRaftError } from '../../base/errors.ts'
import type { ReplacedData } from '../../cluster/api/replaced-data.ts'
import type { Log } from '../../common/diagnostics/logger.ts'
import type { FileHandle, FileSystem } from '../../storage/fs/file-system.ts'
import {
  discardFile,
  type FileSteps,
  ignoreFailure,
  listDirectory,
  openFile,
  runAsync,
  syncDirectory,
  writeAll,
} from '../../storage/fs/steps.ts'
import { toWalError } from '../../storage/fs/wal-error.ts'

/**
 * @param directory - the member's directory, rather than the log's, which an operator may delete to rejoin
 */
export function replacedDataIn(directory: string, fileSystem: FileSystem, log: Log): ReplacedData {
  const run = <Result>(steps: FileSteps<Result>): Promise<Result> => runAsync(fileSystem, steps)
  const tempPath = `${directory}/replaced.tmp`

  /** Returns the name of the new file, or `null` if there is no data. */
  async function write(chunks: AsyncIterable<Uint8Array>): Promise<string | null> {
    const file = await run(openFile(tempPath, 'create'))
    try {
      let size = 0
      const name = await nameOf(chunks, async (chunk) => (size += await run(writeAll(file, chunk, size))))
      if (size === 0) return null
      await run(commit(file, name))
      return name
    } finally {
      await run(discardFile(file, tempPath))
    }
  }

  function* commit(file: FileHandle, name: string): FileSteps {
    yield { op: 'sync', file }
    const names = yield* listDirectory(directory)
    if (!names.includes(name)) yield { op: 'rename', from: tempPath, to: `${directory}/${name}` }
    yield* syncDirectory(directory)
  }

  return {
    async save(chunks) {
      const name = await write(chunks).catch((error: unknown) => {
        const operation = "Cannot save the state machine's own data before the cluster's data replaces it"
        throw isRaftError(error) ? error : toWalError(operation, error, tempPath)
      })
      if (name === null) return null
      const path = `${directory}/${name}`
      const advice = 'delete that file if the state machine had no data that you need'
      log('warn', `saved the state machine's snapshot to ${path} before replacing its data; ${advice}`, {
        path,
      })
      return {
        matches: async (current) => (await nameOf(current)) === name,
        async delete() {
          await run(ignoreFailure({ op: 'remove', path }))
          log('warn', `deleted ${path}, because the state machine has kept its data`, { path })
        },
      }
    },
  }
}

/** A file is named after its contents, so other data never overwrites it, and a retry adds no second file. */
async function nameOf(
  chunks: AsyncIterable<Uint8Array>,
  onChunk?: (chunk: Uint8Array) => Promise<unknown>,
): Promise<string> {
  const hash = createHash('sha256')
  for await (const chunk of chunks) {
    hash.update(chunk)
    await onChunk?.(chunk)
  }
  return `replaced-${hash.digest('hex').slice(0, 16)}.snapshot`
}
