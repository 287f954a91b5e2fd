/** The operations of `quorate/recovery`, on the directory of a stopped member. */

import { existsSync } from 'node:fs'
import { Readable } from 'node:stream'
import { OptionsError } from '../core/errors.ts'
import type { ConfState } from '../core/types.ts'
import { assertKnownOptions } from '../node/options.ts'
import * as recovery from '../recovery/index.ts'
import { WalStorage } from '../storage/wal/wal-storage.ts'
import { type DirectoryOptions, directoryOptionNames, openStorage, toWalOptions } from './directory.ts'

/**
 * Makes an empty directory the only member of a new cluster with the state in a backup from `node.backup()`. Then start
 * this member with {@link openNode}, and let the others `join` it with empty directories.
 *
 * @example
 * ```ts
 * import { createReadStream } from 'node:fs'
 * import { restoreBackup } from 'quorate/node'
 *
 * await restoreBackup({ name: 'app-0', directory: './data', backup: createReadStream('app.backup') })
 * ```
 *
 * @throws BackupError if the backup is truncated or corrupt; the call may be repeated with another one
 * @throws UsageError (`ERR_INVALID_ARGUMENT`) if the directory already has a log
 * @throws WalError if the directory is in use, or belongs to another member or cluster
 */
export async function restoreBackup(
  options: DirectoryOptions & Pick<recovery.RestoreOptions, 'backup'>,
): Promise<recovery.BackupInfo> {
  assertKnownOptions('options', options, [...directoryOptionNames, 'backup'])
  const { name, backup } = options
  // A stream that fails while the log is opening would crash the process. Reading it reports the error.
  if (backup instanceof Readable) backup.on('error', () => {})
  return withStorage(options, 'create', (storage) => recovery.restoreBackup(storage, { name, backup }))
}

/**
 * Makes a stopped member the only voter of a new cluster that continues its log. Use it only if a quorum cannot be
 * restored, and only on the member with the most up-to-date log (see {@link inspectLog}). Then start this member, and let
 * the others `join` it with empty directories. Entries that are stored only on the other members are lost.
 *
 * @example
 * ```ts
 * import { recoverCluster } from 'quorate/node'
 *
 * await recoverCluster({ name: 'app-0', directory: './data', acceptDataLoss: true })
 * ```
 *
 * @returns the previous configuration
 * @throws OptionsError if `acceptDataLoss` is not `true`, or the directory has no log
 * @throws WalError if the directory is in use, or belongs to another member or cluster
 */
export async function recoverCluster(
  options: DirectoryOptions & Pick<recovery.RecoveryOptions, 'acceptDataLoss'>,
): Promise<ConfState> {
  assertKnownOptions('options', options, [...directoryOptionNames, 'acceptDataLoss'])
  const { acceptDataLoss } = options
  return withStorage(options, 'existing', (storage) => recovery.recoverCluster(storage, { acceptDataLoss }))
}

/**
 * Summarizes the log of a stopped member, so that an operator can choose the member for {@link recoverCluster}.
 *
 * @example
 * ```ts
 * import { inspectLog } from 'quorate/node'
 *
 * const { lastTerm, lastIndex } = await inspectLog({ name: 'app-0', directory: './data' })
 * ```
 *
 * @throws OptionsError if the directory has no log
 * @throws WalError if the directory is in use, or belongs to another member or cluster
 */
export async function inspectLog(options: DirectoryOptions): Promise<recovery.LogSummary> {
  assertKnownOptions('options', options, directoryOptionNames)
  return withStorage(options, 'existing', recovery.inspectLog)
}

async function withStorage<Value>(
  options: DirectoryOptions,
  mode: 'create' | 'existing',
  action: (storage: WalStorage) => Value | Promise<Value>,
): Promise<Value> {
  const walOptions = toWalOptions(options)
  if (mode === 'existing' && !existsSync(walOptions.directory))
    throw new OptionsError(
      'directory',
      "a member's data directory",
      options.directory,
      `${walOptions.directory} does not exist`,
    )
  const storage = await openStorage((wal) => WalStorage.open(wal), walOptions)
  try {
    return await action(storage)
  } finally {
    await storage.close()
  }
}
