/** Applies committed entries. The applier is the only owner of replicated state: state machine, sessions and membership. */

import { payloadSize } from '../core/entry-size.ts'
import { ConfChangeError, describeCause, describeValue, UsageError } from '../core/errors.ts'
import type { ConfChangeEntry, Entry, EntryNormal, LogIndex, Snapshot, Term } from '../core/types.ts'
import { isBytes, isObject } from '../core/validate.ts'
import { type Clock, timeSliceMs } from './clock.ts'
import { decodeEnvelope, type Envelope, type Operation } from './envelope.ts'
import { OutcomeUnknownError, ResultCodecError, StateMachineError } from './errors.ts'
import { applyAdmission, applyConfChange, emptyMembership, type Membership } from './membership.ts'
import type { Codecs, ResolvedNodeOptions } from './options.ts'
import { type EncodedResult, Sessions } from './sessions.ts'
import { concatChunks, encodeHeader, readHeader } from './snapshot-format.ts'
import type { SnapshotBytes, SnapshotView, StateMachine } from './state-machine.ts'

/** The result of a command and the position of its log entry. */
export interface Applied<Result> {
  readonly result: Result
  readonly index: LogIndex
  readonly term: Term
}

/** The outcome of an entry that this node proposed. */
export interface Completion {
  readonly proposal: number
  readonly outcome: Applied<unknown> | Error
}

/** The entries applied in one time slice. */
export interface AppliedBatch {
  readonly entries: readonly Entry[]
  readonly bytes: number
  readonly completions: readonly Completion[]
  /** A configuration change ends a batch. Every node skips an invalid one. */
  readonly confChange: { readonly entry: ConfChangeEntry; readonly isSkipped: boolean } | null
}

/** Limits a batch, and therefore the number of proposals whose promises resolve at once. */
const maxBatchEntries = 1024

export class Applier {
  readonly #machine: StateMachine<unknown, unknown, unknown, unknown>
  readonly #codecs: Codecs<unknown, unknown>
  readonly #clock: Clock
  readonly #incarnation: number
  #sessions = new Sessions()
  #membership = emptyMembership
  #index: LogIndex = 0
  #term: Term = 0
  /** Committed entries, in the batches in which they arrived. `#offset` entries of the first one are applied. */
  readonly #queue: (readonly Entry[])[] = []
  #offset = 0
  #queuedEntries = 0
  #queuedBytes = 0
  #mode: 'applying' | 'capturing' | 'restoring' = 'applying'

  constructor({ stateMachine, codecs, clock }: ResolvedNodeOptions, incarnation: number) {
    this.#machine = stateMachine
    this.#codecs = codecs
    this.#clock = clock
    this.#incarnation = incarnation
  }

  /** The index of the last applied entry. */
  get index(): LogIndex {
    return this.#index
  }

  /** The term of the last applied entry. */
  get term(): Term {
    return this.#term
  }

  get membership(): Membership {
    return this.#membership
  }

  /** The number of committed entries that are waiting to be applied. */
  get queuedEntries(): number {
    return this.#queuedEntries
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** Whether a snapshot is being captured or restored, during which no entry may be applied. */
  get isPaused(): boolean {
    return this.#mode !== 'applying'
  }

  /** Whether every queued entry is applied and no snapshot is being captured or restored. */
  get isIdle(): boolean {
    return this.#queuedEntries === 0 && !this.isPaused
  }

  /** Whether the state is incomplete, so that no query may run. */
  get isRestoring(): boolean {
    return this.#mode === 'restoring'
  }

  enqueue(entries: readonly Entry[]): void {
    this.#queue.push(entries)
    this.#queuedEntries += entries.length
    for (const entry of entries) this.#queuedBytes += payloadSize(entry)
  }

  /**
   * Applies queued entries until the clock reaches `deadline`, but at least one. Returns `null` if there are none to apply.
   * @throws StateMachineError if an entry cannot be applied
   */
  applyBatch(deadline: number): AppliedBatch | null {
    const [queued] = this.#queue
    if (queued === undefined || this.isPaused) return null
    const start = this.#offset
    const end = Math.min(queued.length, start + maxBatchEntries)
    const completions: Completion[] = []
    let confChange: AppliedBatch['confChange'] = null
    let bytes = 0
    do {
      const entry = queued[this.#offset++] as Entry
      if (entry.type === 'EntryNormal') this.#applyNormal(entry, completions)
      else confChange = { entry, isSkipped: !this.#applyConfChange(entry) }
      bytes += payloadSize(entry)
      this.#index = entry.index
      this.#term = entry.term
    } while (this.#offset < end && confChange === null && this.#clock.now() < deadline)
    const entries = queued.slice(start, this.#offset)
    if (this.#offset === queued.length) {
      this.#queue.shift()
      this.#offset = 0
    }
    this.#queuedEntries -= entries.length
    this.#queuedBytes -= bytes
    return { entries, bytes, completions, confChange }
  }

  query(query: unknown): unknown {
    if (this.#machine.query !== undefined) return this.#machine.query(query)
    throw new UsageError(
      'ERR_INVALID_ARGUMENT',
      'Cannot read: the state machine has no `query` method',
      'Implement it, or call `barrier()` and read the state directly',
    )
  }

  /**
   * Passes a snapshot of the current state to `save`. The applier stays paused for as long as the chunks may depend on the
   * live state, so the snapshot is point-in-time however the state machine produces them.
   * @param membership - replaces the current membership, for the first snapshot of a cluster
   * @throws StateMachineError if the state machine fails
   */
  async snapshot<T>(
    save: (chunks: AsyncIterable<Uint8Array>) => Promise<T>,
    membership: Membership = this.#membership,
  ): Promise<T> {
    const header = encodeHeader({ membership, sessions: this.#sessions })
    const resume = (): void => {
      if (this.#mode === 'capturing') this.#mode = 'applying'
    }
    let view: SnapshotView | null = null
    this.#mode = 'capturing'
    try {
      let source = await callStateMachine('snapshot', () => this.#machine.snapshot())
      if (isBytes(source)) {
        // The state machine may have returned a buffer that later commands modify.
        const copy = new Uint8Array(source)
        source = { serialize: () => copy }
      }
      if (isObject(source) && 'serialize' in source) {
        const captured = source
        view = captured
        resume()
        source = await callStateMachine('serialize', () => captured.serialize())
      }
      return await save(this.#timeSliced(serialize(header, source, resume)))
    } finally {
      resume()
      await callStateMachine('release', () => view?.release?.())
    }
  }

  /**
   * Replaces all replicated state with a snapshot. After a failure the applier stays paused until a later call succeeds.
   * @throws StateMachineError if the state machine fails
   * @throws the error of `chunks`, unchanged
   */
  async restore(snapshot: Snapshot, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#mode = 'restoring'
    const machine = this.#machine
    const source = this.#timeSliced(chunks)
    let readFailure: { readonly error: unknown } | undefined
    // This iterator has no `return`, so the source stays open if the state machine stops reading.
    const reader: AsyncIterableIterator<Uint8Array> = {
      next: () =>
        source.next().catch((error: unknown) => {
          readFailure = { error }
          throw error
        }),
      [Symbol.asyncIterator]: () => reader,
    }
    const load = async () => {
      const { state, rest } = await readHeader(snapshot, reader)
      const body = prepend(rest, reader)
      await callStateMachine('restore', async () =>
        machine.restoreFrom === undefined
          ? machine.restore(await concatChunks(body))
          : machine.restoreFrom(body),
      )
      return state
    }
    const [loaded] = await Promise.allSettled([load()])
    // The checksum is verified after the last chunk, and corruption takes precedence over any error that it has caused.
    if (readFailure !== undefined) throw readFailure.error
    while ((await source.next()).done !== true);
    if (loaded.status === 'rejected') throw loaded.reason
    const { membership, sessions } = loaded.value
    this.#membership = membership
    this.#sessions = sessions
    this.#index = snapshot.index
    this.#term = snapshot.term
    this.#mode = 'applying'
  }

  #applyConfChange(entry: ConfChangeEntry): boolean {
    try {
      this.#membership = applyConfChange(this.#membership, entry)
      return true
    } catch (error) {
      if (error instanceof ConfChangeError) return false
      throw error
    }
  }

  #applyNormal(entry: EntryNormal, completions: Completion[]): void {
    if (entry.data === null || entry.data.length === 0) return
    let envelope: Envelope
    try {
      envelope = decodeEnvelope(entry.data)
    } catch (cause) {
      throw new StateMachineError(`decoding entry ${entry.index}`, cause)
    }
    const { incarnation, proposal, operation } = envelope
    const isOwn = incarnation === this.#incarnation
    const result = this.#execute(operation, entry, isOwn)
    if (isOwn) completions.push({ proposal, outcome: this.#outcome(operation, result, entry) })
  }

  /** Returns a command's encoded result, or `null` if there is none. A result that is not needed is not encoded. */
  #execute(operation: Operation, entry: Entry, needsResult: boolean): EncodedResult | null {
    switch (operation.type) {
      case 'command': {
        const { requestId, command } = operation
        if (requestId !== null)
          return this.#sessions.executeOnce(requestId, () => this.#encode(this.#applyCommand(command, entry)))
        const result = this.#applyCommand(command, entry)
        return needsResult ? this.#encode(result) : null
      }
      case 'openSession':
        this.#sessions.open(entry.index)
        return null
      case 'closeSession':
        this.#sessions.close(operation.session)
        return null
      case 'admit':
        this.#membership = applyAdmission(this.#membership, operation.node, operation.storageId)
        return null
    }
  }

  #applyCommand(command: Uint8Array, { index, term }: Entry): unknown {
    try {
      const result = this.#machine.apply(this.#codecs.command.decode(command), { index, term })
      if (!(result instanceof Promise)) return result
      result.catch(() => {})
      throw new TypeError('apply returned a promise, but must be synchronous')
    } catch (cause) {
      throw new StateMachineError(`apply, at index ${index}`, cause)
    }
  }

  /** A codec failure is not fatal: the state is correct, and a node that stopped would stop again at each restart. */
  #encode(result: unknown): EncodedResult {
    try {
      const bytes: unknown = this.#codecs.result.encode(result)
      return isBytes(bytes) ? bytes : `the codec returned ${describeValue(bytes)} instead of a Uint8Array`
    } catch (error) {
      return describeCause(error)
    }
  }

  /** Every result passes through the codec, so a first attempt and a retry from the session cache are indistinguishable. */
  #outcome(
    operation: Operation,
    result: EncodedResult | null,
    { index, term }: Entry,
  ): Completion['outcome'] {
    if (operation.type !== 'command') return { result: undefined, index, term }
    if (result === null) {
      const { session, sequence } = operation.requestId ?? {}
      const problem = `Session ${session} has expired or no longer caches the result of request ${sequence}`
      return new OutcomeUnknownError(problem, undefined, 'session-expired')
    }
    if (typeof result === 'string') return new ResultCodecError(result)
    try {
      return { result: this.#codecs.result.decode(result), index, term }
    } catch (error) {
      return new ResultCodecError(describeCause(error))
    }
  }

  /** Passes chunks through, and yields to the event loop after each time slice even if the source never blocks. */
  async *#timeSliced(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    let sliceEnd = this.#clock.now() + timeSliceMs
    for await (const chunk of chunks) {
      // Buffer's `slice` and `toString` differ from those of Uint8Array, and behavior must not depend on the store.
      yield new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length)
      if (this.#clock.now() < sliceEnd) continue
      await new Promise<void>((resolve) => this.#clock.defer(resolve))
      sliceEnd = this.#clock.now() + timeSliceMs
    }
  }
}

async function callStateMachine<T>(method: string, call: () => T | Promise<T>): Promise<T> {
  try {
    return await call()
  } catch (cause) {
    throw new StateMachineError(method, cause)
  }
}

/** Yields the header and the state machine's chunks, and calls `onEnd` after the last one. */
async function* serialize(
  header: Uint8Array,
  bytes: SnapshotBytes,
  onEnd: () => void,
): AsyncGenerator<Uint8Array> {
  yield header
  try {
    const isIterable = isObject(bytes) && (Symbol.iterator in bytes || Symbol.asyncIterator in bytes)
    for await (const chunk of isBytes(bytes) || !isIterable ? [bytes] : bytes) {
      if (!isBytes(chunk))
        throw new TypeError(`expected a Uint8Array or an iterable of them, got ${describeValue(chunk)}`)
      yield chunk
    }
  } catch (cause) {
    throw new StateMachineError('snapshot', cause)
  }
  onEnd()
}

async function* prepend(first: Uint8Array, rest: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  if (first.length > 0) yield first
  yield* rest
}
