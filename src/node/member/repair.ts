/**
 * Starts a node on its directory, and replaces it with a new member if the data is corrupt
 * (docs/guide/failures.md#corrupt-data).
 *
 * A member that has lost part of its log may have forgotten a vote or an entry that it has acknowledged, so
 * it must not continue under its id (thesis §3.8). It joins under a new one, which it stores beside the
 * directory. The leader commits the removal of the member with the same name before it admits the new one,
 * and only the admission changes the directory. Without a quorum, the data therefore stays where it is.
 *
 * Three files let a repair continue after a crash:
 *
 * - `raft/MEMBER`, the **record**, names the member's cluster and peers (member-record.ts).
 * - `raft.repair` holds the record while the directory of the log is being replaced.
 * - `raft.join` holds the metadata of the new member until its log does.
 */

import { dirname } from 'node:path'
import type { Embedding } from '../../cluster/operations/embedding.ts'
import { type MemberRecord, rejoinWith } from '../../cluster/operations/member-record.ts'
import { type Metadata, readMetadata } from '../../cluster/peers/identity/metadata.ts'
import { isCorruption, JoinError, withoutFix } from '../../common/api/errors.ts'
import type { Log } from '../../common/diagnostics/logger.ts'
import type { FileSystem } from '../../storage/fs/file-system.ts'
import { type FileSteps, ignoreFailure, runAsync, syncDirectory } from '../../storage/fs/steps.ts'
import { toWalError, WalError } from '../../storage/fs/wal-error.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import type { WalStorage } from '../../storage/wal/wal-storage.ts'
import { readRecord, recordFile, writeRecord } from './member-record.ts'
import { pendingLog } from './pending-log.ts'
import { moveLogFiles, renameLog } from './set-aside.ts'

type Wal = AsyncStorage & Pick<WalStorage, 'close' | 'hasLostDirectory'>

export interface DirectorySettings {
  /** The directory of the WAL. A repair also creates entries in its parent. */
  readonly path: string
  readonly name: string
  readonly fileSystem: FileSystem
  /**
   * Returns whether a mount point or a link keeps the directory from being renamed. By default none does.
   */
  readonly hasOwnDisk?: ((path: string) => boolean) | undefined
  readonly log: Log
  /** Opens the WAL at `path`, creating it if necessary. */
  readonly open: () => Promise<Wal>
}

/** Starts a node on a log, with `RaftNode.embed`. */
export type StartNode<Node> = (storage: AsyncStorage, embedding: Embedding) => Promise<Node>

/**
 * What a log that opens without an error turns out to be:
 *
 * - `member`: it has a cluster, and the node resumes.
 * - `new`: it has never had a cluster, and the node bootstraps or joins one.
 * - `emptied`: it has no cluster, but a record shows that it had one. The node must not bootstrap another, so
 *   it rejoins.
 */
type LogKind = 'member' | 'new' | 'emptied'

/** The data directory of a member, for one start. The caller closes it, whether or not the start succeeds. */
export class MemberDirectory {
  readonly #settings: DirectorySettings
  readonly #repairFile: string
  readonly #joinFile: string
  /** The log that was opened last. A repair closes the corrupt log, and opens another. */
  #storage: Wal | null = null
  /** The latest intact record. */
  #record: MemberRecord | null = null
  /** The replacement of the log, for which `close` waits. */
  #replacing: Promise<unknown> = Promise.resolve()
  #hasRepairFile = false
  #hasStartedTransport = false

  constructor(settings: DirectorySettings) {
    this.#settings = settings
    this.#repairFile = `${settings.path}.repair`
    this.#joinFile = `${settings.path}.join`
  }

  /**
   * @throws WalError `ERR_WAL_CORRUPT` if the data is corrupt, and the cluster does not replace this member
   */
  async start<Node>(startNode: StartNode<Node>): Promise<Node> {
    const saved = await this.#run(readRecord<Metadata>(this.#joinFile))
    const interruptedJoin = typeof saved === 'object' && saved.name === this.#settings.name ? saved : null
    try {
      this.#storage = await this.#settings.open()
      const kind = await this.#examine(this.#storage, interruptedJoin)
      if (kind !== 'emptied') return await startNode(this.#storage, this.#embedding(null))
    } catch (error) {
      // A transport can start only once, so a node that has started its transport cannot rejoin now. The next
      // start finds the same damage before it starts the transport.
      if (!isCorruption(error) || this.#hasStartedTransport) throw error
      await this.#run(this.#loadRecord())
      return this.#rejoin(startNode, interruptedJoin, error)
    }
    return this.#rejoin(startNode, interruptedJoin, null)
  }

  /** Returns whether the directory of the open log has been deleted or moved, or replaced by a copy. */
  hasLostDirectory(): boolean {
    return this.#storage?.hasLostDirectory() ?? false
  }

  async close(): Promise<void> {
    await this.#replacing.catch(() => {})
    await this.#storage?.close()
  }

  /**
   * Classifies an open log, and loads the record. Deletes the join file if the log has completed that join.
   */
  async #examine(storage: Wal, interruptedJoin: Metadata | null): Promise<LogKind> {
    const metadata = readMetadata(storage, { name: this.#settings.name })
    const hasCluster = metadata !== null && metadata.cluster !== null
    if (hasCluster && metadata.node === interruptedJoin?.node) await this.#run(this.#deleteJoinFile())
    const hasRecord = await this.#run(this.#loadRecord())
    if (hasCluster) return 'member'
    return hasRecord ? 'emptied' : 'new'
  }

  #embedding(rejoin: Embedding['rejoin']): Embedding {
    return {
      rejoin,
      onStarted: (node) => {
        this.#hasStartedTransport = true
        const save = (record: MemberRecord): Promise<void> => this.#run(this.#saveRecord(record))
        node.keepRecordCurrent({ latest: () => this.#record, save })
      },
    }
  }

  /**
   * Starts the node under a new id.
   * @param interruptedJoin - the metadata of an earlier attempt, whose id the node keeps
   * @param damage - the error that shows the corruption, or `null` if the log is `emptied`
   */
  async #rejoin<Node>(
    startNode: StartNode<Node>,
    interruptedJoin: Metadata | null,
    damage: unknown,
  ): Promise<Node> {
    const { path, name, log } = this.#settings
    const record = this.#record
    if (record !== null && record.name !== name) {
      throw new WalError('ERR_WAL_ID_MISMATCH', `Expected the data of ${name}, found ${record.name}`, {
        file: path,
      })
    }

    const problem = damage === null ? 'the log is empty after a repair or a loss' : withoutFix(damage)
    log('warn', `rejoining the cluster under a new id: ${problem}`, { err: damage })
    const storage = await pendingLog({
      metadata: interruptedJoin,
      save: (metadata) => this.#run(writeRecord(this.#joinFile, metadata)),
      create: (cluster) => {
        const replaced = this.#replaceLog(cluster, damage !== null)
        this.#replacing = replaced
        return replaced
      },
      finish: () => this.#run(this.#deleteJoinFile()),
    })

    try {
      return await startNode(storage, this.#embedding(rejoinWith(record, name)))
    } catch (error) {
      if (damage === null || !(error instanceof JoinError)) throw error
      const message = `${problem}. This member cannot be replaced with a new one. ${withoutFix(error)}`
      const fix =
        'Its data is kept. Start it again while a majority of the voters is running without it. If no such majority is left, recover or restore the cluster. See quorate-raft/docs/guide/backup-and-recovery.md'
      throw new WalError('ERR_WAL_CORRUPT', message, { file: path }, error, fix)
    }
  }

  /** Returns the log of the new member, once the cluster has removed the old one. */
  async #replaceLog(cluster: MemberRecord['cluster'], isCorrupt: boolean): Promise<AsyncStorage> {
    const { name, log, open } = this.#settings
    const record = { name, cluster, peers: this.#record?.peers ?? [], index: 0 }
    let storage = this.#storage
    if (isCorrupt || storage === null) {
      await storage?.close()
      const paths = await this.#run(this.#setAside(record))
      log('warn', `moved the corrupt data to ${paths.join(' and ')}; it can be deleted`, { path: paths[0] })
      storage = await open()
      this.#storage = storage
    }
    await this.#run(this.#saveRecord(record))
    return storage
  }

  /** Reads the record, and returns whether there is one, even if it is damaged. */
  *#loadRecord(): FileSteps<boolean> {
    const current = yield* readRecord(`${this.#settings.path}/${recordFile}`)
    const duringRepair = yield* readRecord(this.#repairFile)
    const records = [current, duringRepair]
    this.#record = records.find((record) => typeof record === 'object') ?? null
    this.#hasRepairFile = duringRepair !== 'missing'
    return records.some((record) => record !== 'missing')
  }

  *#saveRecord(record: MemberRecord): FileSteps {
    yield* writeRecord(`${this.#settings.path}/${recordFile}`, record)
    this.#record = record
    if (this.#hasRepairFile) yield* ignoreFailure({ op: 'remove', path: this.#repairFile })
  }

  *#deleteJoinFile(): FileSteps {
    yield { op: 'remove', path: this.#joinFile }
    yield* syncDirectory(dirname(this.#joinFile))
  }

  /** Moves the corrupt data, and returns the directories that have it now. */
  *#setAside(record: MemberRecord): FileSteps<string[]> {
    const { path, fileSystem, hasOwnDisk } = this.#settings
    // The repair file comes first. After a crash that follows the rename, the next start would otherwise find
    // an empty directory, and could bootstrap a second cluster.
    yield* writeRecord(this.#repairFile, record)
    this.#hasRepairFile = true

    // The lock is only a test, which throws if another process has opened the directory in the meantime.
    fileSystem.lock(path).release()
    // A directory that cannot be renamed has its files moved into a subdirectory instead.
    const renamed = hasOwnDisk?.(path) === true ? null : yield* renameLog(path)
    if (renamed !== null) return [renamed]

    const lock = fileSystem.lock(path)
    try {
      return yield* moveLogFiles(path)
    } finally {
      lock.release()
    }
  }

  #run<Result>(steps: FileSteps<Result>): Promise<Result> {
    const { path, fileSystem } = this.#settings
    return runAsync(fileSystem, steps).catch((error: unknown) => {
      throw toWalError('Cannot use the data directory', error, path)
    })
  }
}
