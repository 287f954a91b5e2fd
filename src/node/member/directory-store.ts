/** Keeps the log of a member in a write-ahead log in its directory. */

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isRaftError } from '../../base/errors.ts'
import { isEmpty } from '../../cluster/peers/identity/metadata.ts'
import type { Log } from '../../common/diagnostics/logger.ts'
import { nodeFileSystem } from '../../storage/fs/node-fs.ts'
import { runAsync } from '../../storage/fs/steps.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import { type DirectoryOptions, openStorage, toWalOptions } from './directory.ts'
import { readRecord, recordFile } from './member-record.ts'
import { checkDirectory } from './persistence.ts'
import { MemberDirectory } from './repair.ts'
import { replacedDataIn } from './replaced-data.ts'
import { hasOwnDisk } from './set-aside.ts'
import type { MemberStore } from './store.ts'
import { watchDirectory } from './watch-directory.ts'

export function directoryStore(
  options: DirectoryOptions,
  member: Pick<FailedStart, 'isInitialMember' | 'hasOnDiskState'>,
  log: Log,
): MemberStore {
  const walOptions = toWalOptions(options)
  const { directory: path, fileSystem = nodeFileSystem } = walOptions
  let isNewDirectory = false
  // Not set by a rejoin, because its log replaces data that must be kept.
  let opened: OpenedLog | null = null
  // Reassigned at each open, because a repair opens another log.
  let hasLostDirectory = (): boolean => false

  const directory = new MemberDirectory({
    path,
    name: options.name,
    fileSystem,
    hasOwnDisk,
    log,
    async open() {
      const onWarning = (err: Error): void => void log('warn', err.message, { err })
      const storage = await openStorage({ ...walOptions, onWarning })
      hasLostDirectory = () => storage.hasLostDirectory()
      if (storage.torn !== null)
        log('info', 'discarded an incomplete write at the end of the log', { ...storage.torn })
      return storage
    },
  })

  return {
    async recordedPeers() {
      // Opening the log reports a directory that cannot be read.
      const record = await runAsync(fileSystem, readRecord(`${path}/${recordFile}`)).catch(() => 'missing')
      return typeof record === 'string' ? null : record.peers
    },

    checkPersistence: (isRemote) =>
      walOptions.fileSystem === undefined ? checkDirectory(options, path, isRemote) : null,

    start(startNode) {
      isNewDirectory = !existsSync(path)
      return directory.start((storage, { rejoin, onStarted }) => {
        if (rejoin === null) opened = { storage, wasBlank: contentsOf(storage) === 'nothing' }
        return startNode(storage, {
          rejoin,
          replacedData: replacedDataIn(dirname(path), fileSystem, log),
          onStarted(node) {
            watchDirectory(node, path, () => hasLostDirectory())
            onStarted(node)
          },
        })
      })
    },

    close: () => directory.close(),

    async abandon(error) {
      const shouldDelete =
        opened !== null &&
        shouldDeleteLog({
          ...member,
          isNewDirectory,
          wasBlank: opened.wasBlank,
          contents: contentsOf(opened.storage),
          hasFailedToListen: isRaftError(error) && error.code === 'ERR_TRANSPORT_LISTEN',
        })
      await directory.close()
      if (shouldDelete) await rm(path, { recursive: true })
    },
  }
}

interface OpenedLog {
  readonly storage: AsyncStorage
  readonly wasBlank: boolean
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
