/** The driver's snapshots: the state machine's bytes behind a header with what the driver itself has to remember (§7). */

import { isRaftError, OptionsError } from '../core/errors.ts'
import { storageMethods } from '../core/options.ts'
import type { ConfState, LogIndex, NodeId, Snapshot } from '../core/types.ts'
import { isBytes } from '../core/validate.ts'
import type { SnapshotStore } from '../storage/snapshot-store.ts'
import type { AsyncStorage, Storage } from '../storage/storage.ts'
import { attempt } from './attempt.ts'
import { ByteReader, ByteWriter } from '../codec/bytes.ts'
import { RefusedError, StateMachineError } from './errors.ts'
import type { Participants } from './roll-call.ts'
import type { Sessions } from './sessions.ts'
import type { SnapshotBytes, StateMachine } from './state-machine.ts'

/** What they are made of, and where large ones are kept. */
interface SnapshotOptions {
  readonly stateMachine: Pick<StateMachine, 'snapshot' | 'restore' | 'restoreFrom'>
  readonly snapshotStore: SnapshotStore | null
}

/** `q` and `s`, a version, and the length of the header in four bytes. */
const prefixLength = 7
const version = 1

/** Where members can be reached, as it came with the changes that added them; the driver only carries it. */
export type Addresses = Map<NodeId, string>

/**
 * The last change of the membership that somebody has asked for: that a joint configuration ends by itself is none. It is the same on every
 * node, whereas the core of one that began with a snapshot knows only of which index that was.
 */
export interface LastChange {
  index: LogIndex
}

/** What the driver itself has to remember, and where the log is. */
export interface Remembered {
  readonly storage: AsyncStorage
  readonly sessions: Sessions
  readonly addresses: Addresses
  readonly lastChange: LastChange
  readonly participants: Participants
}

/** Makes snapshots and restores from them. */
export class Snapshots {
  readonly #machine: SnapshotOptions['stateMachine']
  readonly #remembered: Remembered
  readonly #store: SnapshotStore | null
  /** The bytes, or references, of those that are on their way into the log, or being restored. */
  readonly expected: Set<Uint8Array> = new Set()
  #lastBytes = 0
  #isGivenUp = false

  constructor({ stateMachine, snapshotStore }: SnapshotOptions, remembered: Remembered) {
    this.#machine = stateMachine
    this.#remembered = remembered
    this.#store = snapshotStore
  }

  /** Of the last one that was made or restored; 0 if there was none in this life. */
  get lastBytes(): number {
    return this.#lastBytes
  }

  /** The node stops: what is being written or read ends with its next piece. */
  giveUp(): void {
    this.#isGivenUp = true
  }

  /**
   * Makes one of the state of now. What is in it is decided when this is called; that it is written takes longer.
   * @param keep - entries to leave in the log behind it, for followers that are only a little late
   * @param isAwaited - does somebody need the entries up to there?
   * @returns `null` if one of the leader, which is newer, was written meanwhile
   */
  async take(
    index: LogIndex,
    confState: ConfState,
    keep: number,
    isAwaited: (upTo: LogIndex) => boolean,
  ): Promise<Snapshot | null> {
    const { storage } = this.#remembered
    const data = await this.data(index)
    let snapshot: Snapshot
    try {
      snapshot = await storage.writeSnapshot(index, confState, data)
    } catch (error) {
      if (isRaftError(error) && error.code === 'ERR_SNAPSHOT_OUT_OF_DATE') return null
      throw error
    }
    const compactTo = index - keep
    if (compactTo >= storage.firstIndex() && !isAwaited(compactTo)) storage.compact(compactTo)
    await this.#keep(data)
    return snapshot
  }

  /** What a snapshot of now holds. What is in it is decided when this is called. */
  data(index: LogIndex): Promise<Uint8Array> {
    const counted = this.#counted(this.#image(index))
    return this.#store === null ? join(counted) : this.#store.save(counted)
  }

  /** The state machine, and all that the driver knows, become what the snapshot holds. */
  async restore({ index, data }: Snapshot): Promise<void> {
    const store = isWhole(data) ? null : this.#store
    const chunks = store === null ? piecesOf(data) : store.read(data)
    const [header, body] = await splitHeader(this.#counted(chunks))
    const reader = new ByteReader(header, RangeError)
    const sessions = reader.bytes()
    const addresses: [NodeId, string][] = []
    for (let left = reader.uvarint(); left > 0; left--) addresses.push([reader.uvarint(), reader.text()])
    // Other implementations may put a header of ours before a later snapshot of theirs.
    const [of, lastChange] = reader.isAtEnd ? [0, 0] : [reader.uvarint(), reader.uvarint()]
    const participants: NodeId[] = []
    while (!reader.isAtEnd) participants.push(reader.uvarint())
    try {
      if (this.#machine.restoreFrom !== undefined) await this.#machine.restoreFrom(body)
      else await this.#machine.restore(await join(body))
    } catch (cause) {
      // What is wrong with the bytes is not the state machine's fault, through whose hands they go.
      throw isRaftError(cause) ? cause : new StateMachineError('restore', cause)
    }
    this.#remembered.sessions.replace(sessions)
    this.#remembered.addresses.clear()
    for (const [id, address] of addresses) this.#remembered.addresses.set(id, address)
    this.#remembered.lastChange.index = of === index ? lastChange : index
    this.#remembered.participants.clear()
    for (const id of participants) this.#remembered.participants.add(id)
    this.expected.delete(data)
    if (store !== null) await this.#keep(data)
  }

  /** Nothing else is needed, but for what has come meanwhile: the log names it already. */
  async #keep(data: Uint8Array): Promise<void> {
    await this.#store?.retain([data, ...this.expected].filter((one) => !isWhole(one)))
  }

  /** The header at once, and the state machine's bytes, of which it promises that they are those of now. */
  #image(index: LogIndex): AsyncIterable<Uint8Array> {
    const { sessions, addresses, lastChange, participants } = this.#remembered
    const header = new ByteWriter().bytes(sessions.encode()).uvarint(addresses.size)
    for (const [id, address] of addresses) header.uvarint(id).text(address)
    header.uvarint(index).uvarint(lastChange.index)
    for (const id of participants) header.uvarint(id)
    const body = header.view()
    const prefix = Uint8Array.of(0x71, 0x73, version, 0, 0, 0, 0)
    new DataView(prefix.buffer).setUint32(3, body.length)
    try {
      return chain([prefix, body], piecesOf(this.#machine.snapshot()))
    } catch (cause) {
      throw new StateMachineError('snapshot', cause)
    }
  }

  async *#counted(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    let bytes = 0
    for await (const chunk of chunks) {
      if (this.#isGivenUp) throw new RefusedError('stopped', 'The node has stopped')
      bytes += chunk.length
      // A Buffer's `slice` and `toString` behave differently, so pass on a plain Uint8Array.
      yield new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length)
    }
    this.#lastBytes = bytes
  }
}

/** Is it the snapshot itself, and not where a store has it? A group may get its store later than its first snapshot. */
export function isWhole(data: Uint8Array): boolean {
  return beginsAsOurs(data) && endOfHeader(data) <= data.length
}

function beginsAsOurs(data: Uint8Array): boolean {
  return data[0] === 0x71 && data[1] === 0x73 && data[2] === version
}

function endOfHeader(data: Uint8Array): number {
  return prefixLength + new DataView(data.buffer, data.byteOffset).getUint32(3)
}

/** A storage that writes at once, as one that says when it is done. */
export function asAsync(storage: AsyncStorage | Storage): AsyncStorage {
  if ('write' in storage) return storage
  const own = Object.fromEntries(
    [...storageMethods, 'compact' as const].map((name) => [
      name,
      (storage[name] as () => unknown).bind(storage),
    ]),
  ) as unknown as Storage
  return {
    ...own,
    write: (batch) => attempt(() => storage.append(batch)),
    writeSnapshot: (index, confState, data) => attempt(() => storage.createSnapshot(index, confState, data)),
    writeConfState: (confState, index) => attempt(() => storage.saveConfState(confState, index)),
  }
}

/** Takes the header off the front of a stream of pieces, wherever they are cut. */
async function splitHeader(
  pieces: AsyncGenerator<Uint8Array>,
): Promise<[header: Uint8Array, body: AsyncIterable<Uint8Array>]> {
  const read = new ByteWriter()
  for (;;) {
    const start = read.view()
    if (start.length >= prefixLength) {
      if (!beginsAsOurs(start))
        throw new OptionsError('snapshotStore', 'the store that holds the latest snapshot', null)
      const end = endOfHeader(start)
      if (start.length >= end) {
        const body = chain(start.length > end ? [start.subarray(end)] : [], pieces)
        return [start.subarray(prefixLength, end), body]
      }
    }
    const next = await pieces.next()
    if (next.done === true) throw new RangeError('unexpected end of data')
    read.raw(next.value)
  }
}

async function* chain(
  first: readonly Uint8Array[],
  rest: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  yield* first
  yield* rest
}

/** What a state machine gives, some of it later. */
async function* piecesOf(bytes: SnapshotBytes): AsyncGenerator<Uint8Array> {
  try {
    for await (const piece of isBytes(bytes) ? [bytes] : bytes) {
      if (!isBytes(piece)) throw new TypeError('a snapshot chunk is not a Uint8Array')
      yield piece
    }
  } catch (cause) {
    throw new StateMachineError('snapshot', cause)
  }
}

async function join(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const writer = new ByteWriter()
  for await (const chunk of chunks) writer.raw(chunk)
  // Exactly so many bytes: they are kept for long.
  return writer.view().slice()
}
