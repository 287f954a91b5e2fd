/**
 * Applies committed entries in batches. The applier is the only owner of replicated state: the state machine
 * and the system state. It decides when that state may be changed, read or captured, and passes each command
 * to `command-executor.ts` and each change of version to `version-changes.ts`.
 */

import {
  describeCause,
  describeValue,
  invariant,
  unsupportedFormatError,
  UsageError,
} from '../../base/errors.ts'
import { crc32 } from '../../codec/crc32.ts'
import { isThenable, runSteps, type Steps } from '../../common/async.ts'
import { type Clock, timeSliceMs } from '../../common/clock.ts'
import { callStateMachine } from '../../common/errors.ts'
import {
  type AnyStateMachine,
  type ClusterTime,
  isDurable,
  type Revision,
  type VersionContext,
} from '../../common/state-machine.ts'
import { TimeSlice } from '../../common/time-slice.ts'
import { payloadSize } from '../../core/entry-size.ts'
import { ConfChangeError } from '../../core/errors.ts'
import type { ConfChangeEntry, Entry, LogIndex, Snapshot, Term } from '../../core/types.ts'
import { assertSupported, exceeds } from '../api/cluster-version.ts'
import type { EffectId } from '../api/effects.ts'
import type { Limits, StateObserver } from '../api/internals.ts'
import type { Config } from '../runtime/config.ts'
import { CommandExecutor, type Completion } from './command-executor.ts'
import { copyForRead } from './copy-query.ts'
import { Database } from './database.ts'
import {
  type ChecksumReport,
  type CommandOperation,
  decodeEnvelopes,
  elapsedOf,
  type Envelope,
  hasTime,
  operationCount,
  timestampOf,
} from './envelope.ts'
import { applyAdmission, applyConfChange, type Membership } from './membership.ts'
import { readVerified, restoreMachine } from './restore-machine.ts'
import { captureMachine } from './snapshot-chunks.ts'
import { encodeHeader, readHeader } from './snapshot-format.ts'
import { SystemState } from './system-state.ts'
import { type StoredVersion, VersionChanges } from './version-changes.ts'

/** The time of the last applied command. */
export interface AppliedTime extends ClusterTime {
  /** The term of the last entry in the batch or snapshot that set this time. */
  readonly term: Term
  /** The monotonic time at which this node applied that batch or restored that snapshot. */
  readonly at: number
}

/** The entries applied in one time slice, and in one transaction of an on-disk state machine. */
export interface AppliedBatch {
  readonly entries: Entry[]
  /** The sum of {@link operationCount} over the entries. */
  operations: number
  bytes: number
  readonly startedAt: number
  /** The revision before the batch, plus the revisions that the batch has skipped. */
  previousRevision: Revision
  readonly completions: Completion[]
  /** A configuration change ends a batch. Every node skips a change that is invalid. */
  confChange: { readonly entry: ConfChangeEntry; readonly isSkipped: boolean } | null
  /** Whether the last entry asks every node for its checksum. */
  needsChecksum: boolean
  readonly checksumReports: ChecksumReport[]
}

/** What the node has stored outside its log. */
interface StoredIdentity extends StoredVersion {
  readonly stateId: number
  /** Whether the state machine's own contents are invalid until the next restore. */
  readonly isRestoring: boolean
}

const maxChecksumLength = 256

export class Applier {
  /** `null` if the state machine is in memory. */
  readonly database: Database | null
  readonly versions: VersionChanges
  readonly #machine: AnyStateMachine
  readonly #executor: CommandExecutor
  readonly #clock: Clock
  readonly #incarnation: number
  readonly #identity: StoredIdentity
  readonly #limits: Limits
  readonly #observer: StateObserver<SystemState, Envelope> | undefined
  #state: SystemState
  /** The state as of the last batch that was returned. `#state` is ahead while a batch is in progress. */
  #published: Pick<SystemState, 'index' | 'term' | 'revision' | 'membership' | 'version' | 'formatLevel'> =
    SystemState.empty()
  #time: AppliedTime
  #hasUnpublishedTime = false
  /**
   * Committed entries, in the groups in which they arrived. The first `#offset` entries of the first group
   * are already applied.
   */
  readonly #queue: (readonly Entry[])[] = []
  #offset = 0
  #queuedEntries = 0
  #queuedOperations = 0
  /**
   * What is using the state. Every other mode begins and ends in `idle`. `applying` lasts until `applyBatch`
   * returns the batch. `capturing` keeps the state unchanged for a snapshot, a checksum or a sync, so queries
   * may still run. `restoring` lasts until a restore succeeds.
   */
  #mode: 'idle' | 'applying' | 'capturing' | 'restoring' = 'idle'
  /** An asynchronous batch that has completed, but has not been returned. */
  #completed: AppliedBatch | null = null
  #runningQueries = 0
  /**
   * When the applier last finished a batch or paused within a batch, or when the backlog began if that
   * is later.
   */
  #progressAt = 0
  #batchStartedAt = 0

  constructor(
    config: Config<
      'id' | 'stateMachine' | 'integration' | 'codecs' | 'clock' | 'limits' | 'observe' | 'version'
    >,
    incarnation: number,
    identity: StoredIdentity,
  ) {
    const { stateMachine, clock, limits } = config
    this.database = isDurable(stateMachine) ? new Database(stateMachine, identity.stateId, config) : null
    this.#machine = stateMachine
    this.#executor = new CommandExecutor(config)
    this.#clock = clock
    this.#incarnation = incarnation
    this.#identity = identity
    this.versions = new VersionChanges(config, identity)
    this.#limits = limits
    this.#observer = config.observe?.(config)
    this.#state = SystemState.empty(false, limits)
    this.#time = { timestamp: 0, elapsed: 0, term: 0, at: clock.now() }
  }

  /** The index of the last applied entry. */
  get index(): LogIndex {
    return this.#published.index
  }

  /** The term of the last applied entry. */
  get term(): Term {
    return this.#published.term
  }

  /** The revision of the last applied command. */
  get revision(): Revision {
    return this.#published.revision
  }

  get membership(): Membership {
    return this.#published.membership
  }

  /** The version of the application in effect. */
  get version(): number {
    return this.#published.version
  }

  /** The earliest version of the application that can run on the state. */
  get requiredVersion(): number {
    return this.versions.requiredVersion(this.#state)
  }

  /** The format level in effect. */
  get formatLevel(): number {
    return this.#published.formatLevel
  }

  /** The last applied effect. */
  get head(): EffectId {
    return this.#state.head
  }

  /**
   * Counter: the effects in the log that were not applied, because the effect was stale, or its command was a
   * duplicate, reused an idempotency key, or belonged to an expired session.
   */
  get skippedEffects(): number {
    return this.#executor.skippedEffects
  }

  /**
   * Returns whether the applied state has no record of the command, and would accept the command. The check
   * does not change the state.
   */
  appearsNew({ requestId, idempotencyKey }: CommandOperation): boolean {
    const { sessions, keys } = this.#state
    if (requestId !== null && !sessions.isNew(requestId)) return false
    return idempotencyKey === null || !keys.known.has(idempotencyKey)
  }

  /** Returns the time until there is room for a new idempotency key behind `pending` others, or 0. */
  msUntilRoomForKey(pending: number, elapsed: number): number {
    return this.#state.keys.msUntilRoom(pending, elapsed)
  }

  /** Whether the version with which the cluster starts is in effect. Requests wait for that. */
  get isInitialized(): boolean {
    return !exceeds(this.#identity, this.#published)
  }

  /**
   * The cluster time as of the applied state. The value is a new object whenever a command has been applied
   * or the state has been replaced.
   */
  get time(): AppliedTime {
    return this.#time
  }

  /** Whether committed entries are waiting to be applied. */
  get hasBacklog(): boolean {
    return this.#queue.length > 0 || this.#mode === 'applying'
  }

  /** The average number of operations in the queued entries that are not applied yet. */
  get operationsPerEntry(): number {
    return this.#queuedEntries === 0 ? 1 : this.#queuedOperations / this.#queuedEntries
  }

  /** The time for which committed entries have been waiting without any being applied, in milliseconds. */
  get stalledMs(): number {
    return this.hasBacklog ? this.#clock.now() - this.#progressAt : 0
  }

  /** The revision of the last command that has started. */
  get revisionInProgress(): Revision {
    return this.#state.revision
  }

  /** The average time per command so far in the current batch, or 0 if the batch has started no command. */
  get msPerCommandInProgress(): number {
    const commands = this.#state.revision - this.#published.revision
    return commands === 0 ? 0 : (this.#clock.now() - this.#batchStartedAt) / commands
  }

  /**
   * Whether a batch, a capture or a restore of the state is in progress. No other batch, capture or restore
   * may start meanwhile.
   */
  get isBusy(): boolean {
    return this.#mode !== 'idle'
  }

  /** Whether the state may be changed now. */
  get isWritable(): boolean {
    return this.#mode === 'idle' && this.#runningQueries === 0
  }

  /** Whether the state is complete, so that a query may run. */
  get isReadable(): boolean {
    // After a repair, the state machine holds a part of a corrupt snapshot, or the database of the old log,
    // until the leader's snapshot arrives.
    if (this.index === 0 && this.#identity.isRestoring) return false
    return this.#mode === 'idle' || this.#mode === 'capturing'
  }

  get hasRunningQueries(): boolean {
    return this.#runningQueries > 0
  }

  // Applying entries.

  enqueue(entries: readonly Entry[]): void {
    if (!this.hasBacklog) this.#progressAt = this.#clock.now()
    this.#queue.push(entries)
    this.#queuedEntries += entries.length
    for (const entry of entries) this.#queuedOperations += operationCount(entry)
  }

  /**
   * Applies queued entries for one time slice, and at least one entry. Returns `null` if no entry can be
   * applied now. If the state machine is asynchronous or slow, returns a promise instead of the batch. Once
   * the promise has resolved, the next call returns the batch.
   * @throws StateMachineError if an entry cannot be applied
   */
  applyBatch(): AppliedBatch | Promise<void> | null {
    let batch = this.#completed
    if (batch === null) {
      if (this.#queue.length === 0 || !this.isWritable) return null
      this.#mode = 'applying'
      const result = runSteps(
        this.database?.transaction(this.#applyEntries(), this.#state) ?? this.#applyEntries(),
      )
      if (result instanceof Promise) return result.then((completed) => void (this.#completed = completed))
      batch = result
    }
    this.#completed = null
    this.#queuedEntries -= batch.entries.length
    this.#queuedOperations -= batch.operations
    this.#progressAt = this.#clock.now()
    this.#publish(this.#state)
    return batch
  }

  /**
   * A batch ends only between entries. The applied index could not describe a state within an entry, so a
   * snapshot or a transaction that ended there would make a restarted node skip the remaining commands, or
   * apply the first ones again.
   */
  *#applyEntries(): Steps<AppliedBatch> {
    const state = this.#state
    const { maxAsyncBatchMs, maxApplyBatchOperations } = this.#limits
    const batch: AppliedBatch = {
      entries: [],
      operations: 0,
      bytes: 0,
      startedAt: this.#clock.now(),
      previousRevision: state.revision,
      completions: [],
      confChange: null,
      needsChecksum: false,
      checksumReports: [],
    }
    this.#batchStartedAt = batch.startedAt
    let now = batch.startedAt
    let resumedAt = now
    let isAsync = false

    for (;;) {
      const entry = this.#dequeue()
      state.index = entry.index
      state.term = entry.term
      batch.entries.push(entry)
      batch.operations += operationCount(entry)
      batch.bytes += payloadSize(entry)

      if (entry.type !== 'EntryNormal') {
        const isApplied = this.#applyConfChange(entry)
        batch.confChange = { entry, isSkipped: !isApplied }
      } else if (entry.data !== null && entry.data.length > 0) {
        for (const envelope of this.#beginEntry(entry.data)) {
          // Awaiting a promise does not let timers and I/O run, so the applier yields to the event loop. A
          // synchronous batch yields only after two time slices, so that it can usually end without yielding.
          if (now - resumedAt >= (isAsync ? 1 : 2) * timeSliceMs) {
            this.#progressAt = now
            yield this.#nextTurn()
            resumedAt = this.#clock.now()
          }
          const pending = this.#applyEnvelope(envelope, batch)
          if (pending !== undefined) {
            isAsync = true
            yield pending
          }
          this.#observer?.executed(envelope, state)
          now = this.#clock.now()
        }
      }

      const stored = this.versions.storeAfterMigration()
      if (stored !== undefined) yield stored
      this.#observer?.applied(entry, state)

      // A configuration change and a checksum are handled after the batch, and need the state as of their own
      // entry.
      const isLast = batch.confChange !== null || batch.needsChecksum || this.#queue.length === 0
      const isFull = batch.operations >= maxApplyBatchOperations
      if (isLast || isFull || now - batch.startedAt >= (isAsync ? maxAsyncBatchMs : timeSliceMs)) return batch
    }
  }

  #dequeue(): Entry {
    const entries = this.#queue[0] as readonly Entry[]
    const entry = entries[this.#offset++] as Entry
    if (this.#offset === entries.length) {
      this.#queue.shift()
      this.#offset = 0
    }
    return entry
  }

  #nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#clock.defer(resolve))
  }

  #applyConfChange(entry: ConfChangeEntry): boolean {
    try {
      this.#state.membership = applyConfChange(this.#state.membership, entry)
      return true
    } catch (error) {
      if (error instanceof ConfChangeError) return false
      throw error
    }
  }

  /** Decodes the entry at the state's index, and advances the cluster time to the entry's time. */
  #beginEntry(data: Uint8Array): readonly Envelope[] {
    const state = this.#state
    let envelopes: readonly Envelope[]
    try {
      envelopes = decodeEnvelopes(data)
    } catch (cause) {
      throw unsupportedFormatError(
        `This version of quorate cannot decode the entry at index ${state.index} (term ${state.term}): ${describeCause(cause)}`,
        cause,
      )
    }
    if (envelopes.some(({ operation }) => hasTime(operation))) {
      state.timestamp = timestampOf(data)
      state.elapsed = Math.max(state.elapsed, elapsedOf(data))
      state.sessions.expire(state.elapsed)
      this.#hasUnpublishedTime = true
    }
    return envelopes
  }

  /** Applies one operation. Returns a promise if the operation completes asynchronously. */
  #applyEnvelope(envelope: Envelope, batch: AppliedBatch): Promise<void> | undefined {
    const state = this.#state
    const { term } = state
    const { incarnation, operation } = envelope
    const proposal = incarnation === this.#incarnation ? envelope.proposal : null

    let pending: Promise<void> | undefined
    let result: unknown
    switch (operation.type) {
      case 'command':
        return this.#executor.execute({ state, operation, proposal, completions: batch.completions })
      case 'openSession':
        result = state.sessions.open(++state.revision, operation.nonce, state.elapsed)
        break
      case 'skipTo':
        // `completeRecovery` carries out the skip, after the whole log has been applied.
        break
      case 'startRevisions':
        if (state.revision !== 0) break
        state.revision = operation.revision
        batch.previousRevision = operation.revision
        break
      case 'closeSession':
        state.revision++
        state.sessions.close(operation.session)
        break
      case 'admit':
        state.membership = applyAdmission(state.membership, operation.node, operation.storageId)
        break
      case 'requestChecksums':
        batch.needsChecksum = true
        break
      case 'reportChecksum':
        batch.checksumReports.push(operation)
        break
      case 'activateVersion':
        // The activation is skipped if the membership has changed since the members confirmed the version,
        // because a member that was added meanwhile may not support that version.
        if ((operation.confIndex ?? Infinity) >= state.membership.confIndex)
          pending = this.versions.activate(state, operation, operation.confIndex === null)
        break
      case 'revertVersion':
        pending = this.versions.revert(state, operation.version)
        break
    }

    if (proposal !== null)
      batch.completions.push({ proposal, outcome: { result, revision: state.revision, term } })
    return pending
  }

  /** Ends a batch or a replacement of the state, and makes the result visible through the getters. */
  #publish(state: SystemState): void {
    const { index, term, revision, membership, version, formatLevel } = state
    const { timestamp, elapsed } = state
    if (this.#hasUnpublishedTime || state !== this.#state)
      this.#time = { timestamp, elapsed, term, at: this.#clock.now() }
    this.#hasUnpublishedTime = false
    if (state !== this.#state) this.#observer?.loaded(state)
    this.#state = state
    this.#published = { index, term, revision, membership, version, formatLevel }
    this.#mode = 'idle'
  }

  // Reading and capturing the state.

  query(query: unknown): unknown {
    invariant(this.isReadable, 'a query sees neither a partial batch nor a partial restore')
    if (this.#machine.query === undefined) {
      throw new UsageError(
        'ERR_INVALID_ARGUMENT',
        'Cannot read: the state machine has no `query` method',
        'Implement it, or call `barrier()` and read the state directly',
      )
    }
    const result = this.#machine.query(query, this.#context())
    if (!isThenable(result)) return copyForRead(this.#machine, 'result', result)
    this.#runningQueries++
    return Promise.resolve(result)
      .then((value) => copyForRead(this.#machine, 'result', value))
      .finally(() => this.#runningQueries--)
  }

  /**
   * Returns the state machine's checksum. If the state machine has no `checksum` method, returns the CRC-32
   * of a snapshot.
   * @throws StateMachineError if the state machine fails
   */
  async checksum(): Promise<string> {
    if (this.#machine.checksum === undefined) {
      return this.snapshot(async (chunks) => {
        let crc = 0
        for await (const chunk of chunks) crc = crc32(chunk, crc)
        return crc.toString(16)
      })
    }
    return this.#paused(() =>
      callStateMachine('checksum', async () => {
        const checksum: unknown = await this.#machine.checksum?.(this.#context())
        if (typeof checksum === 'string' && checksum.length <= maxChecksumLength) return checksum
        throw new TypeError(
          `expected a string of at most ${maxChecksumLength} characters, got ${describeValue(checksum)}`,
        )
      }),
    )
  }

  /** Makes the state of an on-disk state machine durable. */
  sync(): Promise<void> {
    return this.#paused(async () => this.database?.sync())
  }

  /**
   * Passes a snapshot of the current state to `save`. The applier stays paused for as long as the chunks may
   * depend on the live state, so the snapshot is point-in-time however the state machine produces the chunks.
   * @throws StateMachineError if the state machine fails
   */
  async snapshot<T>(save: (chunks: AsyncIterable<Uint8Array>) => Promise<T>): Promise<T> {
    this.#assertIdle()
    // Commands may be applied while a view is serialized. A header that was encoded later would list sessions
    // and keys for commands that the view lacks, and a node that restores the snapshot would skip those
    // commands as duplicates.
    const header = encodeHeader(this.#state)

    let isCapturing = true
    const resume = (): void => {
      if (isCapturing) this.#mode = 'idle'
      isCapturing = false
    }

    this.#mode = 'capturing'
    return captureMachine(this.#machine, this.#context(), header, resume, (chunks) =>
      save(this.#timeSliced(chunks)),
    )
  }

  #context(): VersionContext {
    return { version: this.index === 0 ? this.versions.initialVersion : this.version }
  }

  async #paused<T>(operation: () => Promise<T>): Promise<T> {
    this.#assertIdle()
    this.#mode = 'capturing'
    try {
      return await operation()
    } finally {
      this.#mode = 'idle'
    }
  }

  #assertIdle(): void {
    invariant(!this.isBusy, 'the state is captured between batches, by one operation at a time')
  }

  /**
   * Passes chunks through, and yields to the event loop after each time slice even if the source never
   * blocks.
   */
  async *#timeSliced(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    const { pause } = new TimeSlice(this.#clock)
    for await (const chunk of chunks) {
      yield chunk
      await pause()
    }
  }

  // Replacing the state.

  /** Starts a new cluster at index 1, with the state machine's current state as the initial state. */
  async initialize(membership: Membership): Promise<void> {
    const state = SystemState.empty(this.database !== null, this.#limits)
    Object.assign(state, { index: 1, term: 1, membership, version: this.versions.initialVersion })
    await this.database?.replaceRecords(state)
    this.#publish(state)
  }

  /** Continues from the system state that an on-disk state machine has stored. */
  resume(state: SystemState): void {
    assertSupported(state, this.versions.supportedVersion)
    this.#publish(state)
  }

  /**
   * Continues at a later index with the same state. The caller writes a snapshot at that index to the log.
   */
  skipTo(index: LogIndex): void {
    this.#assertIdle()
    this.#state.skipTo(index)
    this.#publish(this.#state)
  }

  /**
   * Replaces all replicated state with a snapshot. After a failure the applier stays paused until a later
   * call succeeds.
   * @throws StateMachineError if the state machine fails
   * @throws the error of `chunks`, unchanged
   */
  async restore(snapshot: Snapshot, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    invariant(
      (this.#mode === 'idle' || this.#mode === 'restoring') && !this.hasBacklog && !this.hasRunningQueries,
      'a restore starts only when all earlier entries are applied and nothing uses the state',
    )
    this.#mode = 'restoring'

    const isOnDisk = this.database !== null
    const state = await readVerified(this.#timeSliced(chunks), async (reader) => {
      const loaded = await readHeader(
        snapshot,
        reader,
        isOnDisk,
        this.#limits,
        new TimeSlice(this.#clock).pause,
      )
      await this.versions.storeAndCheck(loaded)
      await restoreMachine(this.#machine, reader.rest(), { version: loaded.version })
      return loaded
    })

    await this.versions.storeAfterMigration()
    await this.database?.replaceRecords(state)
    this.#publish(state)
  }
}
