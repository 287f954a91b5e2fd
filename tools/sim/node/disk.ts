/**
 * A computer's disk: a simulated file system with latency and faults, and the checks of what the WAL recovers
 * from it.
 */

import { isRaftError } from '../../../src/base/errors.ts'
import { notEmbedded } from '../../../src/cluster/operations/embedding.ts'
import type { Cluster } from '../../../src/cluster/peers/identity/cluster-record.ts'
import { readMetadata } from '../../../src/cluster/peers/identity/metadata.ts'
import { decodeText } from '../../../src/codec/bytes.ts'
import { isCorruption } from '../../../src/common/api/errors.ts'
import type { Log } from '../../../src/common/diagnostics/logger.ts'
import type { NodeId, Term } from '../../../src/core/types.ts'
import { recordFile } from '../../../src/node/member/member-record.ts'
import { MemberDirectory, type StartNode } from '../../../src/node/member/repair.ts'
import type { FileCall } from '../../../src/storage/fs/file-system.ts'
import type { AsyncStorage } from '../../../src/storage/storage.ts'
import type { WalOptions } from '../../../src/storage/wal/wal-options.ts'
import { WalStorage } from '../../../src/storage/wal/wal-storage.ts'
import type { LogImage } from '../common/checkers/context.ts'
import { SimulatedFileSystem } from '../common/env/file-system.ts'
import type { Rng } from '../common/env/rng.ts'
import type { VirtualClock } from '../common/env/virtual-clock.ts'
import { Database } from './database.ts'
import { injectedFailure } from './observed-machine.ts'
import { toRandom, type World } from './world.ts'

/** A fault that may legitimately stop a process, or keep it from starting. */
type DiskFault = 'EIO' | 'ENOSPC' | 'EMFILE' | 'corruption'

/** The process that uses a disk. */
interface DiskUser {
  readonly name: string | undefined
  readonly clock: VirtualClock
  killSoon(how: 'powerLoss', what: string): void
}

const sectorSize = 512
/** The numbers of consecutive bytes that `checkCorruptedLog` damages. */
const damageSizes: readonly number[] = [1, 1, sectorSize, 8 * sectorSize]
const directory = '/data/raft'

export class Disk {
  readonly files: SimulatedFileSystem
  database: Database = new Database()
  /** The faults that the current process has been exposed to. */
  readonly #exposedTo: Set<DiskFault> = new Set()
  readonly #world: World
  readonly #computer: number
  readonly #rng: Rng
  /** `null` while no process is running. Calls then complete at once and do not fail. */
  #user: DiskUser | null = null
  /** The latest storage. After a crash it still holds exactly the writes that it has acknowledged. */
  #storage: WalStorage | null = null
  #stalledUntil = 0
  /** The number of calls in progress that `slowDisk` or `stalledDisk` delays. */
  #delays = 0
  #noDescriptorsUntil = 0
  /** The path of each descriptor that has been read from and is still open. */
  readonly #readers = new Map<number, string>()
  /** The new path of the directory, from the time at which a repair renames it until the next open. */
  #setAsideAs: string | null = null
  /** Called when a repair is about to rename the directory. */
  onSetAside: () => void = () => {}
  /** Called when a repair has replaced the log with an empty one. */
  onReplaced: () => void = () => {}
  /** The latest metadata that was parsed. The checkers ask for it after every event. */
  #parsed: { readonly bytes: Uint8Array | null; readonly metadata: ReturnType<typeof readMetadata> } = {
    bytes: null,
    metadata: null,
  }

  constructor(world: World, computer: number) {
    this.#world = world
    this.#computer = computer
    this.#rng = world.rng.fork('disk', computer)
    this.files = new SimulatedFileSystem({
      random: toRandom(this.#rng.fork('survival')),
      schedule: (call, run) => this.#schedule(call, run),
    })
    this.files.fault = (call, path) => {
      this.#checkReaders(call, path)
      return this.#fault(call)
    }
  }

  /** The stored cluster identity. */
  get cluster(): Cluster | null {
    return this.metadata?.cluster ?? null
  }

  /** The id of the node whose log this is. */
  get owner(): NodeId | null {
    return this.metadata?.node ?? null
  }

  get metadata(): ReturnType<typeof readMetadata> {
    const bytes = this.#storage?.metadata() ?? null
    if (bytes !== this.#parsed.bytes)
      this.#parsed = { bytes, metadata: readMetadata({ metadata: () => bytes }, {}) }
    return this.#parsed.metadata
  }

  /**
   * Whether the record from which a repair learns the cluster is stored, and is not from before a recovery.
   */
  get hasRecord(): boolean {
    const path = `${directory}/${recordFile}`
    const { cluster } = this
    return (
      cluster !== null &&
      this.files.paths().includes(path) &&
      decodeText(this.#read(path)).includes(`"id":${cluster.id},`)
    )
  }

  get hasObsoleteSnapshots(): boolean {
    const snapshot = this.#storage?.snapshot()
    return this.#snapshotFiles.length > (typeof snapshot === 'object' && snapshot.data.length > 0 ? 1 : 0)
  }

  /** The writes that the storage has acknowledged, or `null` if it has never been opened. */
  get image(): LogImage | null {
    return this.#storage && imageOf(this.#storage)
  }

  get #snapshotFiles(): readonly string[] {
    return this.files.paths().filter((path) => path.startsWith(`${directory}/snapshots/`))
  }

  get isCorrupt(): boolean {
    return this.#corruptFiles.length > 0
  }

  /** Excludes the files that a repair has set aside. */
  get #corruptFiles(): readonly string[] {
    const { files } = this
    return files.paths().filter((path) => path.startsWith(`${directory}/`) && files.hasFlippedBits(path))
  }

  /** Whether an injected fault is delaying a call, or would delay the next one. */
  get isDelayed(): boolean {
    return this.#delays > 0 || this.#world.time.scheduler.now < this.#stalledUntil
  }

  /** Starts a node in the same way as `openNode`. A node without a name cannot repair itself. */
  async start<Member>(user: DiskUser, startNode: StartNode<Member>, onOpened: () => void): Promise<Member> {
    this.#use(user)
    const open = async (): Promise<WalStorage> => {
      const storage = await this.#open()
      onOpened()
      return storage
    }
    const { name } = user
    if (name === undefined) return open().then((storage) => startNode(storage, notEmbedded))
    const log: Log = (_, message) => {
      this.#world.log(() => `node ${this.#computer}: ${message}`)
      return true
    }
    return new MemberDirectory({ path: directory, name, fileSystem: this.files, log, open }).start(startNode)
  }

  /** Opens the WAL for an operator's tool, after restoring any corrupt files. */
  open(): Promise<WalStorage> {
    this.restoreFiles()
    this.#use(null)
    return this.#open()
  }

  #use(user: DiskUser | null): void {
    this.#user = user
    this.#exposedTo.clear()
    if (this.files.capacity < Infinity) this.#exposedTo.add('ENOSPC')
    if (this.isCorrupt) this.#exposedTo.add('corruption')
  }

  /** Opens the WAL, and checks that no acknowledged write is lost. */
  async #open(): Promise<WalStorage> {
    this.#forgetIfSetAside()
    const storage = await WalStorage.open(this.#walOptions(this.files))
    if (storage.torn !== null) this.#world.cover('torn write dropped')
    this.#checkRecovered(storage, 'a restart')
    this.#storage = storage
    return storage
  }

  /** The latest storage, if any. */
  get wal(): WalStorage | null {
    return this.#storage
  }

  /** Opens the WAL in a copy of this disk. */
  openCopy(files: SimulatedFileSystem): Promise<WalStorage> {
    return WalStorage.open(this.#walOptions(files))
  }

  /** A power loss may have undone the renaming. */
  #forgetIfSetAside(): void {
    const path = this.#setAsideAs
    this.#setAsideAs = null
    if (path === null || !this.files.paths().some((file) => file.startsWith(`${path}/`))) return
    this.#world.cover('corrupt directory set aside')
    this.database.mayBeIncomplete = true
    this.onReplaced()
    this.#storage = null
  }

  async close(): Promise<void> {
    await this.#storage?.close()
  }

  /** Returns whether an injected fault justifies a storage error. */
  explains(error: unknown, isStarting: boolean): boolean {
    const exposedTo = this.#exposedTo
    const code = isRaftError(error) ? error.code : null
    return (
      (isCorruption(error) && exposedTo.has('corruption')) ||
      (code === 'ERR_WAL_FULL' && exposedTo.has('ENOSPC')) ||
      (code === 'ERR_WAL_FAILED' && (exposedTo.has('EIO') || (exposedTo.has('EMFILE') && isStarting)))
    )
  }

  /**
   * Returns whether an injected fault justifies the failure of a snapshot or a backup, which does not stop
   * the node.
   */
  explainsFailedSnapshot(error: unknown): boolean {
    if (!(error instanceof Error)) return false
    if (error === injectedFailure) return true
    const code = isRaftError(error) ? error.code : null
    if (code === 'ERR_WAL_CORRUPT') return this.#world.config.faults.corruptSnapshot > 0
    return (
      (code?.startsWith('ERR_WAL_') === true && this.#exposedTo.size > 0) ||
      this.explainsFailedSnapshot(error.cause)
    )
  }

  /** Ends the use by a process. */
  release(how: 'crash' | 'powerLoss'): void {
    this.#user = null
    this.#delays = 0
    this.#readers.clear()
    this.files[how]()
    if (how === 'powerLoss') this.database.powerLoss(this.#rng)
    if (how === 'powerLoss' && this.files.paths().includes(`${directory}.repair`))
      this.#world.cover('power loss during a repair')
    this.#forgetIfSetAside()
  }

  wipe(): void {
    this.files.wipe()
    this.database = new Database()
    this.#storage = null
  }

  /**
   * Makes the disk of a stopped process appear empty. Returns a function that brings back its contents, and
   * only those.
   */
  unmount(): () => void {
    const { files, database } = this
    const storage = this.#storage
    const rename = (from: string, to: string): void => {
      files.callSync({ op: 'rename', from, to })
      files.callSync({
        op: 'syncDirectory',
        file: files.callSync({ op: 'open', path: '/', mode: 'read' }) as number,
      })
      files.crash()
    }
    this.database = new Database()
    this.restoreFiles()
    rename('/data', '/volume')
    this.#storage = null
    return () => {
      rename('/data', '/unmounted')
      rename('/volume', '/data')
      this.#storage = storage
      this.database = database
    }
  }

  stall(ms: number): void {
    this.#stalledUntil = this.#world.time.scheduler.now + ms * 1000
  }

  exhaustDescriptors(ms: number): void {
    this.#noDescriptorsUntil = this.#world.time.now + ms
  }

  fill(freeBytes: number): void {
    this.files.capacity = this.files.usedBytes + freeBytes
    this.#exposedTo.add('ENOSPC')
  }

  heal(): void {
    this.#stalledUntil = 0
    this.#noDescriptorsUntil = 0
    this.files.capacity = Infinity
  }

  /** Flips a bit in each complete snapshot file. */
  corruptSnapshots(rng: Rng): void {
    for (const path of this.#snapshotFiles) if (!path.endsWith('.tmp')) this.#corrupt(path, rng)
  }

  /** Flips a bit in the durable part of a segment. */
  corruptLog(rng: Rng): void {
    const target = pickLogBits(this.files.durableCopy(), rng, 1)
    if (target !== null && this.files.paths().includes(target.path))
      this.#corrupt(target.path, rng, target.bits)
  }

  #corrupt(path: string, rng: Rng, positions?: readonly number[]): void {
    const bytes = this.#read(path)
    if (bytes.length === 0 || this.files.hasFlippedBits(path)) return
    const bits = positions ?? [rng.below(8 * bytes.length)]
    for (const bit of bits) this.files.flipBit(path, bit)
    this.#exposedTo.add('corruption')
  }

  /** Undoes corruption, as if the operator had a copy of the files. */
  restoreFiles(): void {
    for (const path of this.#corruptFiles) this.files.restoreBits(path)
  }

  /** Returns the contents of a file, without injected faults. */
  #read(path: string): Uint8Array {
    const user = this.#user
    this.#user = null
    const bytes = this.files.callSync({ op: 'readFile', path }) as Uint8Array
    this.#user = user
    return bytes
  }

  /**
   * Damages a bit or a sector in a copy of the log, which must then report that or have every acknowledged
   * write.
   */
  async checkCorruptedLog(rng: Rng): Promise<void> {
    if (this.isCorrupt || this.#setAsideAs !== null) return
    const copy = this.files.durableCopy()
    const target = pickLogBits(copy, rng, rng.pick(damageSizes))
    if (target === null) return
    const { path, offset, bits } = target
    for (const bit of bits) copy.flipBit(path, bit)
    let storage: WalStorage
    try {
      storage = await WalStorage.open(this.#walOptions(copy))
    } catch (error) {
      if (isRaftError(error) && error.code.startsWith('ERR_WAL_')) return
      throw error
    }
    this.#checkRecovered(storage, `damage to ${bits.length} bytes at ${offset} of ${path}`)
  }

  /**
   * Checks that the log retains every entry that the database may lose. An empty snapshot only marks a
   * compaction.
   */
  readonly checkCompaction = (): void => {
    const snapshot = this.#storage?.snapshot()
    const { syncedIndex } = this.database
    if (typeof snapshot === 'object' && snapshot.data.length === 0 && snapshot.index > syncedIndex)
      this.#world.violated(
        'DurableState',
        `node ${this.#computer} compacted its log up to index ${snapshot.index}, but has synced its database only up to ${syncedIndex}`,
      )
  }

  #checkRecovered(storage: WalStorage, event: string): void {
    const loss = this.#storage && findLoss(this.#storage, storage)
    if (loss !== null)
      this.#world.violated(
        'StorageDurability',
        `after ${event}, the storage of node ${this.#computer} has lost ${loss}`,
      )
  }

  #walOptions(fileSystem: SimulatedFileSystem): WalOptions {
    return {
      directory,
      cluster: 'simulated',
      node: `host-${this.#computer}`,
      segmentSize: this.#world.config.segmentSize,
      cacheSize: this.#world.config.cacheSize,
      fileSystem,
      random: toRandom(this.#rng.fork('names', this.#rng.next())),
      onWarning: ({ message }) => this.#world.log(() => `node ${this.#computer}: ${message}`),
    }
  }

  #schedule(call: FileCall, run: () => void): void {
    const { op } = call
    // A call that is in progress at a power loss may take effect without ever completing.
    if (call.op === 'rename' && call.from === directory) {
      this.#setAsideAs = call.to
      this.onSetAside()
    }
    const user = this.#user
    if (user === null) return void Promise.resolve().then(run)
    const { faults, config, time } = this.#world
    const rng = this.#rng
    const isSync = op === 'write' || op === 'sync' || op === 'syncDirectory'
    let delay = rng.exponential(isSync ? config.syncMs * 1000 : 50)
    const isSlow = isSync && faults.shouldInject('slowDisk', rng, this.#computer)
    if (isSlow) delay *= 50
    if (faults.shouldInject('powerLossInIo', rng, this.#computer))
      user.killSoon('powerLoss', 'loses power during I/O')
    if (
      call.op === 'rename' &&
      call.to === `${directory}.repair` &&
      // Most repairs happen at the restarts that follow the fault phase.
      rng.chance(config.faults.powerLossInRepair) &&
      faults.tryInject('powerLossInRepair', this.#computer, 0, rng.drawn)
    )
      user.clock.schedule(rng.exponential(8 * config.syncMs * 1000), () =>
        user.killSoon('powerLoss', 'loses power during a repair'),
      )
    const stall = this.#stalledUntil - time.scheduler.now
    const delays = isSlow || stall > 0 ? 1 : 0
    this.#delays += delays
    user.clock.schedule(Math.max(delay, stall), () => {
      this.#delays -= delays
      run()
    })
  }

  #checkReaders(call: FileCall, path: string): void {
    if (call.op === 'read') this.#readers.set(call.file, path)
    else if (call.op === 'close') this.#readers.delete(call.file)
    else if (call.op === 'remove' && [...this.#readers.values()].includes(path))
      this.#world.violated(
        'StorageDurability',
        `node ${this.#computer} deleted ${path} while it was being read`,
      )
  }

  #fault(call: FileCall): string | number | undefined {
    if (this.#user === null) return undefined
    const { faults, time } = this.#world
    const { op } = call
    let code: DiskFault | undefined
    if (op === 'open' || op === 'readFile' || op === 'list') {
      if (time.now < this.#noDescriptorsUntil || faults.shouldInject('failedOpen', this.#rng, this.#computer))
        code = 'EMFILE'
    } else if (op === 'write' || op === 'sync' || op === 'syncDirectory') {
      if (faults.shouldInject('failedSync', this.#rng, this.#computer)) {
        this.#world.note(`node ${this.#computer}: ${op} fails with EIO`)
        code = 'EIO'
      } else if (op === 'write' && faults.shouldInject('shortWrite', this.#rng, this.#computer)) {
        // The kernel ends a partial write at a block boundary. The WAL treats a half-written sector as
        // corruption.
        const toBoundary = sectorSize - (call.position % sectorSize)
        return Math.min(call.bytes.length, toBoundary + sectorSize * this.#rng.below(2))
      }
    }
    if (code !== undefined) this.#exposedTo.add(code)
    return code
  }
}

function pickLogBits(
  files: SimulatedFileSystem,
  rng: Rng,
  size: number,
): { path: string; offset: number; bits: number[] } | null {
  const segments = files.paths().filter((path) => path.startsWith(`${directory}/`) && path.endsWith('.wal'))
  if (segments.length === 0) return null
  const path = rng.below(2) === 0 ? (segments.at(-1) as string) : rng.pick(segments)
  const used =
    (files.callSync({ op: 'readFile', path }) as Uint8Array).findLastIndex((byte) => byte !== 0) + 1
  if (used === 0) return null
  // Damage to the last record is the hardest to tell from a torn write.
  const byte = used - 1 - rng.below(rng.below(2) === 0 ? used : Math.min(used, 40))
  const offset = byte - (byte % size)
  const bits = Array.from(
    { length: Math.min(size, used - offset) },
    (_, i) => 8 * (offset + i) + rng.below(8),
  )
  return { path, offset, bits }
}

function imageOf(storage: AsyncStorage): LogImage {
  return {
    get hardState() {
      return storage.hardState()
    },
    get snapshot() {
      const snapshot = storage.snapshot()
      return typeof snapshot === 'string' ? null : snapshot
    },
    get firstIndex() {
      return storage.firstIndex()
    },
    get last() {
      const index = storage.lastIndex()
      return { index, term: storage.term(index) as Term }
    },
    term: (index) => storage.term(index),
    holds: (index, term) => index < storage.firstIndex() - 1 || storage.term(index) === term,
  }
}

/** Names an acknowledged write that a recovered log lacks. It may also have writes that were in flight. */
function findLoss(acknowledged: AsyncStorage, recovered: AsyncStorage): string | null {
  const [before, after] = [imageOf(acknowledged), imageOf(recovered)]
  const { term = 0, vote = null } = before.hardState ?? {}
  if ((after.hardState?.term ?? 0) < term) return `term ${term}`
  if (after.hardState?.term === term && vote !== null && after.hardState.vote !== vote)
    return `its vote for node ${vote} in term ${term}`
  const [snapshotBefore, snapshotAfter] = [before.snapshot?.index ?? 0, after.snapshot?.index ?? 0]
  if (snapshotAfter < snapshotBefore) return `the snapshot at index ${snapshotBefore}`
  // A write in flight may have replaced the end of the log, but then the log is not a prefix of the old one.
  const { last } = after
  if (
    snapshotAfter === snapshotBefore &&
    last.index < before.last.index &&
    before.holds(last.index, last.term)
  )
    return `the entries from ${last.index + 1} to ${before.last.index}`
  const [identityBefore, identityAfter] = [readMetadata(acknowledged, {}), readMetadata(recovered, {})]
  if (identityBefore === null) return null
  // Like any write in flight, a new identity may be durable before it is acknowledged. A named node writes
  // one for each attempt to join, and so does a restore. Both may replace only that of an empty log without a
  // cluster, or of an interrupted restore.
  const isReplaceable =
    before.last.index === 0 && (identityBefore.cluster === null || identityBefore.isFromBackup === true)
  const isRestore = last.index === 0 && identityAfter?.isFromBackup === true
  if (isReplaceable && (isRestore || (identityAfter ?? identityBefore).node !== identityBefore.node))
    return null
  const isKept =
    identityAfter?.storageId === identityBefore.storageId &&
    (identityBefore.cluster === null || identityAfter.cluster !== null)
  return isKept ? null : 'its identity'
}
