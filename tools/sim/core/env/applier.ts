import { ConfChangeError } from '../../../../src/core/errors.ts'
import type { RawNode } from '../../../../src/core/raw-node.ts'
import type {
  ConfState,
  Entry,
  LogIndex,
  NodeId,
  ReadState,
  Snapshot,
  Term,
} from '../../../../src/core/types.ts'
import type { World } from '../world.ts'
import type { Disk } from './disk.ts'
import { SimStateMachine } from './state-machine.ts'

/** The response to a client's command or read. */
export type ClientResult =
  | { readonly status: 'done'; readonly value: number | readonly number[]; readonly index: LogIndex }
  /** The request did not take effect and never will. */
  | { readonly status: 'lost' }
  /** The node cannot determine whether the request will take effect. */
  | { readonly status: 'unknown' }

type Reply = (response: ClientResult) => void

/** Applies committed entries to one process's state machine and responds to pending commands and reads. */
export class Applier {
  readonly #id: NodeId
  readonly #world: World
  readonly #disk: Disk
  #machine: SimStateMachine
  #confState: ConfState
  #snapshotIndex: LogIndex
  /** Pending commands, keyed by `commandId`. */
  readonly #commands = new Map<number, Reply>()
  /** Log positions of pending commands. A command is lost if its index commits with a different term. */
  readonly #appended = new Map<LogIndex, { readonly term: Term; readonly id: number }>()
  readonly #reads = new Map<number, { readonly key: number; readonly reply: Reply }>()
  /** Confirmed reads whose read index is not applied yet. */
  #confirmed: { readonly index: LogIndex; readonly key: number; readonly reply: Reply }[] = []

  constructor(id: NodeId, world: World, disk: Disk, machine: SimStateMachine, confState: ConfState) {
    this.#id = id
    this.#world = world
    this.#disk = disk
    this.#machine = machine
    this.#confState = confState
    this.#snapshotIndex = disk.visible.snapshot?.index ?? 0
  }

  get machine(): SimStateMachine {
    return this.#machine
  }

  /** Registers a pending command. `at` is its log position, or null if it was forwarded. */
  awaitCommand(
    client: number,
    serial: number,
    at: { index: LogIndex; term: Term } | null,
    reply: Reply,
  ): void {
    const id = commandId(client, serial)
    this.#commands.set(id, reply)
    if (at !== null) this.#appended.set(at.index, { term: at.term, id })
  }

  /** Registers a read that is waiting for its read index. */
  awaitRead(context: number, key: number, reply: Reply): void {
    this.#reads.set(context, { key, reply })
  }

  /** Queues confirmed reads, to be served once their read index is applied. */
  confirm(readStates: readonly ReadState[]): void {
    for (const { index, context } of readStates) {
      this.#world.observer.readConfirmed(this.#id, context, index)
      const id = decodeReadContext(context)
      const read = this.#reads.get(id)
      if (read === undefined) continue
      this.#reads.delete(id)
      if (index > this.#machine.index) this.#world.cover('read waits for its index')
      this.#confirmed.push({ index, key: read.key, reply: read.reply })
    }
    this.#serveReads()
  }

  /** Fails reads that the core has dropped. */
  drop(contexts: readonly Uint8Array[]): void {
    for (const context of contexts) {
      const id = decodeReadContext(context)
      this.#reads.get(id)?.reply({ status: 'lost' })
      this.#reads.delete(id)
    }
  }

  /** Replaces the state machine with a snapshot from the leader. */
  restore(snapshot: Snapshot): void {
    this.#machine = SimStateMachine.restore(snapshot.data)
    // The bootstrap snapshot has no data, so take the position from the metadata.
    this.#machine.index = snapshot.index
    this.#machine.term = snapshot.term
    this.#confState = snapshot.confState
    this.#snapshotIndex = snapshot.index
    this.#world.observer.restored(this.#id, snapshot.index, snapshot.confState, this.#machine)
    for (const [index, { id }] of this.#appended) {
      if (index > snapshot.index) continue
      this.#appended.delete(index)
      this.#respond(id, { status: 'unknown' })
    }
    this.#serveReads()
  }

  apply(raw: RawNode, entries: readonly Entry[]): void {
    for (const entry of entries) {
      // A snapshot installed since the entry was queued may already cover it.
      if (entry.index <= this.#machine.index) {
        if (entry.type !== 'EntryNormal') raw.applyConfChange(entry)
      } else this.#applyOne(raw, entry)
    }
    this.#serveReads()
  }

  /** Takes a snapshot and compacts the log once `snapshotEvery` more entries have been applied. */
  maybeSnapshot(): void {
    const { index, term } = this.#machine
    const { snapshotEvery, trailingEntries } = this.#world.config
    if (index - this.#snapshotIndex < snapshotEvery || index <= (this.#disk.visible.snapshot?.index ?? 0))
      return
    const snapshot = { index, term, confState: this.#confState, data: this.#machine.snapshot() }
    this.#disk.write({ kind: 'snapshot', snapshot })
    this.#snapshotIndex = index
    this.#world.observer.snapshotted(this.#id, index, this.#confState, this.#machine)
    this.#world.cover('snapshot taken')
    if (index - trailingEntries >= this.#disk.visible.firstIndex) {
      this.#disk.write({ kind: 'compact', index: index - trailingEntries })
      this.#world.cover('log compacted')
    }
  }

  /** Fails all pending requests after a crash. */
  abandon(): void {
    for (const { reply } of this.#reads.values()) reply({ status: 'lost' })
    for (const { reply } of this.#confirmed) reply({ status: 'lost' })
    for (const reply of this.#commands.values()) reply({ status: 'unknown' })
  }

  /** The number of commands still pending although their log index has been applied. */
  get overdueCommands(): number {
    return [...this.#appended.keys()].filter((index) => index <= this.#machine.index).length
  }

  #applyOne(raw: RawNode, entry: Entry): void {
    const { observer } = this.#world
    const machine = this.#machine
    let applied = null
    if (entry.type !== 'EntryNormal') {
      this.#confState = this.#applyConfChange(raw, entry)
      observer.configured(this.#id, entry.index, this.#confState)
    } else if (entry.data !== null && entry.data.length > 0) {
      applied = machine.apply(entry.data)
      if (applied.isDuplicate) this.#world.cover('command deduplicated')
    }
    machine.index = entry.index
    machine.term = entry.term
    observer.applied(this.#id, entry, machine, applied)
    if (applied !== null) {
      const { client, serial, result } = applied
      this.#respond(commandId(client, serial), { status: 'done', value: result, index: entry.index })
    }
    const appended = this.#appended.get(entry.index)
    if (appended === undefined) return
    this.#appended.delete(entry.index)
    if (appended.term === entry.term) return
    this.#world.cover('proposal overwritten')
    this.#respond(appended.id, { status: 'lost' })
  }

  #applyConfChange(raw: RawNode, entry: Exclude<Entry, { type: 'EntryNormal' }>): ConfState {
    try {
      return raw.applyConfChange(entry)
    } catch (error) {
      if (!(error instanceof ConfChangeError)) throw error
      this.#world.cover('invalid membership change skipped')
      return raw.skipConfChange(entry)
    }
  }

  #respond(id: number, response: ClientResult): void {
    const reply = this.#commands.get(id)
    if (reply === undefined) return
    this.#commands.delete(id)
    reply(response)
  }

  #serveReads(): void {
    if (this.#confirmed.length === 0) return
    const { index } = this.#machine
    const ready = this.#confirmed.filter((read) => read.index <= index)
    if (ready.length === 0) return
    this.#confirmed = this.#confirmed.filter((read) => read.index > index)
    for (const { key, reply } of ready) reply({ status: 'done', value: this.#machine.read(key), index })
  }
}

/** Encodes a read id as a ReadIndex context. */
export function encodeReadContext(id: number): Uint8Array {
  const bytes = new Uint8Array(4)
  for (let i = 0; i < 4; i++) bytes[i] = id >>> (8 * i)
  return bytes
}

function decodeReadContext(bytes: Uint8Array): number {
  let id = 0
  for (let i = 3; i >= 0; i--) id = id * 256 + (bytes[i] as number)
  return id
}

function commandId(client: number, serial: number): number {
  return client * 0x100_0000 + serial
}
