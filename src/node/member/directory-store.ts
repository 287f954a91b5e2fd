/**
 * Keeps the log of a member in a write-ahead log in its directory. A failed start may delete a log that it
 * has created itself. `shouldDeleteLog` has the rules.
 */

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isRaftError } from '../../base/errors.ts'
import { isEmpty } from '../../cluster/peers/identity/metadata.ts'
import type { Log } from '../../common/diagnostics/logger.ts'
import { nodeFileSystem } from '../../storage/fs/node-fs.ts'
import { runAsync } from '../../storage/fs/steps.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import type { WalOptions, WalStorage } from '../../storage/wal/index.ts'
import { type DirectoryOptions, openStorage, toWalOptions } from './directory.ts'
import { readRecord, recordFile } from './member-record.ts'
import { checkDirectory } from './persistence.ts'
import { MemberDirectory } from './repair.ts'
import { replacedDataIn } from './replaced-data.ts'
import { hasOwnDisk } from './set-aside.ts'
import type { MemberStore } from './store.ts'
import { watchDirectory } from './watch-directory.ts'

/** A log as the start has found it, just before the node could write to it. */
interface FoundLog extends Pick<FailedStart, 'isNewDirectory' | 'wasBlank'> {
  readonly storage: AsyncStorage
}

export function directoryStore(
  options: DirectoryOptions,
  member: Pick<FailedStart, 'isInitialMember' | 'hasOnDiskState'>,
  log: Log,
): MemberStore {
  const walOptions = toWalOptions(options)
  const { directory: path, fileSystem = nodeFileSystem } = walOptions
  const open = (): Promise<WalStorage> => openLog(walOptions, log)
  const directory = new MemberDirectory({ path, name: options.name, fileSystem, hasOwnDisk, log, open })

  /**
   * The only log that `abandon` may delete. It is `null` until a node starts on the log in the directory. A
   * log that another process has locked, or that does not open, is therefore never deleted. It also stays
   * `null` if the node finds its log corrupt or lost and rejoins under a new id, because the new log replaces
   * data that must be kept.
   */
  let found: FoundLog | null = null

  return {
    async recordedPeers() {
      // A read error is ignored here, because opening the log reports an unreadable directory.
      const record = await runAsync(fileSystem, readRecord(`${path}/${recordFile}`)).catch(() => 'missing')
      return typeof record === 'string' ? null : record.peers
    },

    checkPersistence: (isRemote) =>
      walOptions.fileSystem === undefined ? checkDirectory(options, path, isRemote) : null,

    start(startNode) {
      // Opening the log creates its directory.
      const isNewDirectory = !existsSync(path)
      return directory.start((storage, { rejoin, onStarted }) => {
        if (rejoin === null) found = { storage, isNewDirectory, wasBlank: contentsOf(storage) === 'nothing' }
        return startNode(storage, {
          rejoin,
          replacedData: replacedDataIn(dirname(path), fileSystem, log),
          onStarted(node) {
            watchDirectory(node, path, () => directory.hasLostDirectory())
            onStarted(node)
          },
        })
      })
    },

    close: () => directory.close(),

    async abandon(error) {
      if (found === null) return directory.close()
      const hasFailedToListen = isRaftError(error) && error.code === 'ERR_TRANSPORT_LISTEN'
      const contents = contentsOf(found.storage)
      await directory.close()
      if (shouldDeleteLog({ ...member, ...found, contents, hasFailedToListen }))
        await rm(path, { recursive: true })
    },
  }
}

async function openLog(options: WalOptions, log: Log): Promise<WalStorage> {
  const onWarning = (err: Error): void => void log('warn', err.message, { err })
  const storage = await openStorage({ ...options, onWarning, outlivesDirectory: true })
  if (storage.torn !== null)
    log('info', 'discarded an incomplete write at the end of the log', { ...storage.torn })
  return storage
}

/** A start that has opened the log, and has then failed. */
export interface FailedStart {
  /** Whether this start has created the directory of the log. */
  readonly isNewDirectory: boolean
  /** Whether the log held nothing when it was opened. */
  readonly wasBlank: boolean
  /** What the log holds now. `raft-state` is an entry, a snapshot or a hard state. */
  readonly contents: 'nothing' | 'only-metadata' | 'raft-state'
  readonly isInitialMember: boolean
  readonly hasOnDiskState: boolean
  readonly hasFailedToListen: boolean
}

function contentsOf(storage: AsyncStorage): FailedStart['contents'] {
  if (!isEmpty(storage)) return 'raft-state'
  return storage.metadata() === null ? 'nothing' : 'only-metadata'
}

/**
 * Returns whether a failed start deletes the directory of its log. A log records its name and cluster, so
 * keeping an unused log would reject a retry with corrected options.
 */
export function shouldDeleteLog(start: FailedStart): boolean {
  if (!start.isNewDirectory) return false
  if (start.contents === 'nothing') return true

  // An initial member keeps its metadata, which its peers may have seen, and which records whether the member
  // may still bootstrap.
  if (start.contents === 'only-metadata' && !start.isInitialMember) return true

  // A new node bootstraps its log before it listens. If the port is in use, no peer has seen that log.
  // Keeping the log would leave a cluster of one in the directory, which a retry with `members` or `join`
  // could not turn into a member. The database of an on-disk state machine already refers to that log,
  // however, and would not start with another.
  return start.hasFailedToListen && start.wasBlank && !start.hasOnDiskState
}
