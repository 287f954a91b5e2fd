/** When this node makes a snapshot of its own: when it is asked to, and by itself after so much was applied. */

import { isRaftError } from '../core/errors.ts'
import type { RawNode } from '../core/raw-node.ts'
import type { LogIndex, Term } from '../core/types.ts'
import type { AsyncStorage } from '../storage/storage.ts'
import type { Announcer } from './events.ts'
import type { LogRecord, ResolvedNodeOptions } from './options.ts'
import type { Snapshots } from './snapshots.ts'

/** Bytes of an entry in the log beside its command, roughly. */
const entryOverhead = 32

/** As many snapshots in a row give up no entries, but for the last of them. */
const giveUpAt = 5

/** What it needs of its node. */
export interface TakerOwner {
  readonly options: Pick<ResolvedNodeOptions<unknown, unknown, unknown, unknown>, 'snapshots'>
  readonly raw: RawNode
  readonly storage: AsyncStorage
  readonly snapshots: Snapshots
  readonly announcer: Announcer
  log(level: LogRecord['level'], message: string, error?: unknown): void
  fail(error: unknown): void
}

export class SnapshotTaker {
  readonly #node: TakerOwner
  #entries = 0
  #bytes = 0
  #taking: Promise<unknown> | null = null
  #isWanted = false
  #spared = 0

  constructor(node: TakerOwner) {
    this.#node = node
  }

  /** So much was applied. */
  applied(entries: number, bytes: number): void {
    this.#entries += entries
    this.#bytes += bytes
  }

  /** A new member on another implementation takes none but one that it is in. */
  want(): void {
    this.#isWanted = true
  }

  /** Makes one in the background, if the policy says so, or somebody cannot do without. */
  takeIfDue(): void {
    if (this.#taking === null && this.#isDue()) void this.take().catch(() => {})
  }

  /** Makes one of the state of now, unless there is one already. */
  async take(): Promise<{ readonly index: LogIndex; readonly term: Term } | null> {
    const { applied, confState, firstIndex } = this.#node.raw.status()
    const newest = this.#node.storage.snapshot()
    if (newest !== 'temporarily-unavailable' && newest.index >= applied) return newest
    if (applied < firstIndex || this.#taking !== null) return null
    const { trailingEntries = 0, everyBytes = 0 } = this.#node.options.snapshots ?? {}
    // Of large ones fewer: as many as there are, on average, in a quarter of the bytes between two snapshots.
    const keep = Math.min(trailingEntries, Math.floor((everyBytes * this.#entries) / (4 * this.#bytes + 1)))
    this.#isWanted = false
    this.#entries = 0
    this.#bytes = 0
    const taking = this.#node.snapshots.take(applied, confState, keep, (upTo) => this.#isAwaited(upTo))
    this.#taking = taking
    try {
      const snapshot = await taking
      if (snapshot === null) return null
      this.#node.announcer.note('snapshotTaken', { index: snapshot.index, term: snapshot.term })
      this.#node.announcer.flush()
      return snapshot
    } catch (error) {
      // Nothing has happened, and the log may have room for long: the next one is made when it is due. All nodes make theirs at about
      // the same time, on disks that are about as full.
      if (isRaftError(error) && error.code === 'ERR_WAL_FULL')
        this.#node.log('warn', `could not take a snapshot: ${error.message}`, error)
      else this.#node.fail(error)
      throw error
    } finally {
      this.#taking = null
    }
  }

  /** Gives up the one in the making. Resolves when nothing of it is written any more: then the storage may be another node's. */
  async stop(): Promise<void> {
    this.#node.snapshots.giveUp()
    await this.#taking?.catch(() => {})
  }

  /**
   * A follower on a slow line needs the entries behind the snapshot that it is being sent: without them it would need the next one, and
   * never have enough. They stay for it, but not for ever.
   */
  #isAwaited(upTo: LogIndex): boolean {
    const isAwaited = this.#node.raw
      .status()
      .progress.some(
        ({ match, pendingSnapshot, recentActive }) =>
          match < upTo && (pendingSnapshot !== null || recentActive),
      )
    this.#spared = isAwaited ? (this.#spared + 1) % giveUpAt : 0
    return this.#spared > 0
  }

  #isDue(): boolean {
    const policy = this.#node.options.snapshots
    if (this.#isWanted) return true
    if (policy === null) return false
    const isMuch = this.#entries >= policy.everyEntries || this.#bytes >= policy.everyBytes
    return (
      isMuch &&
      this.#bytes + this.#entries * entryOverhead >= policy.minRatio * this.#node.snapshots.lastBytes
    )
  }
}
