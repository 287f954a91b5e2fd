/**
 * Detects a path that is one level away from an existing log, and would start an empty log beside it. The
 * mistake is easy: `openNode` keeps its log in the subdirectory `raft`, `WalStorage` in the directory itself.
 */

import { basename, dirname } from 'node:path'
import { OptionsError } from '../../base/errors.ts'
import { type FileSteps, listDirectory } from '../fs/steps.ts'
import { errorCode, toWalError } from '../fs/wal-error.ts'
import { parseSequence } from './format.ts'

/** Where the log lies in the directory of a member. */
export const logSubdirectory = 'raft'

/** @throws OptionsError if `directory` has no log, but there is one a level above or below it */
export function* assertNoAdjacentLog(directory: string): FileSteps {
  if (yield* hasLog(directory)) return
  const parents = basename(directory) === logSubdirectory ? [dirname(directory)] : []
  for (const other of [`${directory}/${logSubdirectory}`, ...parents]) {
    if (!(yield* hasLog(other))) continue
    throw new OptionsError(
      'directory',
      'a path that leads to the existing log',
      directory,
      `The log was expected there, but is in ${other}. See quorate-raft/docs/guide/troubleshooting.md#the-log-is-one-level-away`,
    )
  }
}

/** Looks for a segment file rather than for `MANIFEST`, a name that an application's own file may have. */
export function* hasLog(directory: string): FileSteps<boolean> {
  try {
    return (yield* listDirectory(directory)).some((name) => parseSequence(name) !== null)
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(errorCode(error) as string)) return false
    throw toWalError('Cannot open the log', error, directory)
  }
}
