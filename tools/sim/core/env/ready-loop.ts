/**
 * The Ready loops of a simulated process. I/O takes simulated time, and the process may crash between
 * any two steps.
 */

import type {
  MsgStorageAppend,
  MsgStorageApply,
  PeerMessage,
  StorageResponse,
} from '../../../../src/core/messages.ts'
import type { RawNode } from '../../../../src/core/raw-node.ts'
import type { Ready } from '../../../../src/core/ready.ts'
import type { NodeId } from '../../../../src/core/types.ts'
import type { Rng } from '../../common/env/rng.ts'
import type { Micros } from '../../common/env/scheduler.ts'
import type { RequiredCoveragePoint } from '../coverage.ts'
import type { World } from '../world.ts'
import type { Applier } from './applier.ts'
import type { Disk } from './disk.ts'

/** A point in the Ready loop where a crash can be injected. */
export type CrashSite =
  Extract<RequiredCoveragePoint, `crash ${string}`> extends `crash ${infer Site}` ? Site : never

/** One incarnation of a node, from start to crash. */
export interface Process {
  readonly id: NodeId
  /** The number of earlier crashes of this node. Keeps fault names unique across restarts. */
  readonly incarnation: number
  readonly raw: RawNode
  readonly disk: Disk
  readonly applier: Applier
  readonly rng: Rng
  readonly world: World
  /** Schedules `run` after `micros`, scaled by the node's slowdown. A crash cancels it. */
  schedule(micros: Micros, run: () => void): void
  /** Possibly injects a crash, and returns whether it did. */
  maybeCrash(site: CrashSite): boolean
  /** Returns the remaining duration of a disk stall. */
  remainingStall(): Micros
  isApplyStalled(): boolean
  hasCrashed(): boolean
  /** Sends messages in order. The process may crash between two of them. */
  send(messages: readonly PeerMessage[]): void
  /** Steps a response from local storage into the node. */
  step(response: PeerMessage | StorageResponse): void
  /** Schedules a pass of the Ready loop. */
  wake(): void
}

/** Processes a node's Readys. */
export interface Loop {
  /** Starts any available work that is not already in progress. */
  work(): void
}

/** Upper limit for a sync slowed by the `slowSync` fault. */
const maxSlowedDelay: Micros = 2_000_000

/** Draws the duration of the next sync. */
function syncTime(process: Process): Micros {
  const { id, incarnation, rng, world } = process
  const base = rng.exponential(world.config.syncMs * 1000) + process.remainingStall()
  return world.faults.shouldInject('slowSync', rng, id, incarnation)
    ? Math.max(base, Math.min(100 * base, maxSlowedDelay))
    : base
}

/** Draws the time needed to apply a batch of entries. */
function applyTime({ rng, world }: Process): Micros {
  const lag = world.faults.rate('applyLag')
  return lag === 0 ? 0 : rng.exponential(lag * 1000)
}

/** Processes one Ready at a time: send, write, sync, send the persisted messages, apply, advance. */
export class SyncLoop implements Loop {
  readonly #process: Process
  /** The Ready in progress. */
  #ready: Ready | null = null

  constructor(process: Process) {
    this.#process = process
  }

  work(): void {
    const process = this.#process
    if (this.#ready !== null || process.hasCrashed() || !process.raw.hasReady()) return
    const ready = process.raw.ready()
    this.#ready = ready
    process.applier.drop(ready.droppedReads)
    process.applier.confirm(ready.readStates)
    if (process.maybeCrash('before sending')) return
    process.send(ready.messages)
    if (process.hasCrashed() || process.maybeCrash('before the write')) return
    this.#write(ready)
  }

  #write(ready: Ready): void {
    const process = this.#process
    const { hardState, entries, snapshot } = ready
    if (hardState !== null || entries.length > 0 || snapshot !== null)
      process.disk.write({ kind: 'write', hardState, entries, snapshot })
    if (!ready.mustSync) return this.#finish(ready)
    const { written } = process.disk
    process.schedule(syncTime(process), () => {
      if (process.maybeCrash('before the sync')) return
      process.disk.sync(written)
      process.world.observer.synced(process.id, process.disk)
      this.#finish(ready)
    })
  }

  #finish(ready: Ready): void {
    const process = this.#process
    if (process.maybeCrash('before sending persisted messages')) return
    process.send(ready.persistedMessages)
    if (process.hasCrashed() || process.maybeCrash('before applying')) return
    const lag = applyTime(process)
    if (lag === 0 || (ready.snapshot === null && ready.committedEntries.length === 0)) this.#apply(ready)
    else
      process.schedule(lag, () => {
        this.#apply(ready)
      })
  }

  #apply(ready: Ready): void {
    const process = this.#process
    const { applier, raw } = process
    if (ready.snapshot !== null) applier.restore(ready.snapshot)
    applier.apply(raw, ready.committedEntries)
    if (process.maybeCrash('before advance')) return
    raw.advance(ready)
    this.#ready = null
    applier.maybeSnapshot()
    process.wake()
  }
}

/** Pipelines Readys through an append queue and an apply queue (thesis §10.2.1). */
export class AsyncLoop implements Loop {
  readonly #process: Process
  readonly #writes: MsgStorageAppend[] = []
  readonly #applies: MsgStorageApply[] = []
  #isWriting = false
  #isApplying = false

  constructor(process: Process) {
    this.#process = process
  }

  work(): void {
    const process = this.#process
    const { maxPendingWrites } = process.world.config
    while (
      !process.hasCrashed() &&
      this.#writes.length < maxPendingWrites &&
      // A node that took no Readys during a stall could not vote.
      (this.#applies.length < 8 || process.isApplyStalled()) &&
      process.raw.hasReady()
    ) {
      const ready = process.raw.ready()
      process.applier.drop(ready.droppedReads)
      process.applier.confirm(ready.readStates)
      process.send(ready.messages)
      if (process.hasCrashed() || process.maybeCrash('before the write')) return
      if (ready.storageAppend !== null) this.#writes.push(ready.storageAppend)
      if (ready.storageApply !== null) this.#applies.push(ready.storageApply)
    }
    if (!process.hasCrashed()) this.#startWrite()
    if (!process.hasCrashed()) this.#startApply()
  }

  #startWrite(): void {
    const process = this.#process
    if (this.#isWriting || this.#writes.length === 0) return
    this.#isWriting = true
    // Group commit: one sync covers a random number of queued writes.
    const group = this.#writes.splice(0, process.rng.between(1, this.#writes.length))
    if (group.length > 1) process.world.cover('group commit')
    for (const { hardState, entries, snapshot } of group)
      if (hardState !== null || entries.length > 0 || snapshot !== null)
        process.disk.write({ kind: 'write', hardState, entries, snapshot })
    if (!group.some(({ mustSync }) => mustSync)) return this.#finishWrite(group)
    const { written } = process.disk
    process.schedule(syncTime(process), () => {
      if (process.maybeCrash('before the sync')) return
      process.disk.sync(written)
      process.world.observer.synced(process.id, process.disk)
      this.#finishWrite(group)
    })
  }

  #finishWrite(group: readonly MsgStorageAppend[]): void {
    const process = this.#process
    for (const { snapshot, responses } of group) {
      if (snapshot !== null) process.applier.restore(snapshot)
      for (const response of responses) {
        if (process.hasCrashed() || process.maybeCrash('between two responses')) return
        this.#deliver(response)
      }
    }
    this.#isWriting = false
    process.wake()
  }

  #startApply(): void {
    const process = this.#process
    const next = this.#applies[0]
    if (this.#isApplying || next === undefined || process.isApplyStalled()) return
    this.#isApplying = true
    process.schedule(applyTime(process), () => {
      this.#applies.shift()
      process.applier.apply(process.raw, next.entries)
      if (process.maybeCrash('before the apply response')) return
      for (const response of next.responses) process.step(response)
      this.#isApplying = false
      process.applier.maybeSnapshot()
      process.wake()
    })
  }

  #deliver(response: PeerMessage | StorageResponse): void {
    const process = this.#process
    const isLocal =
      response.type === 'MsgStorageAppendResp' ||
      response.type === 'MsgStorageApplyResp' ||
      response.to === process.id
    if (isLocal) process.step(response)
    else process.send([response])
  }
}
