/** A cluster of RawNodes in one thread. Messages are passed by reference, so only the core is measured. */

import { type Entry, MemStorage, RawNode, type PeerMessage } from 'quorate'

export interface ClusterOptions {
  readonly nodes: number
  /** Uncommitted proposals to maintain. Each round replaces the proposals that committed. */
  readonly inFlight: number
  readonly payloadBytes: number
  readonly coalesceAppends: boolean
  /** Number of applied entries between log compactions. */
  readonly compactEvery: number
  /** Creates and applies commands. By default, payloads are reused and committed entries are discarded. */
  readonly application?: Application
}

interface Application {
  payload(sequence: number): Uint8Array
  apply(node: number, data: Uint8Array): void
}

interface Member {
  readonly id: number
  readonly raw: RawNode
  readonly storage: MemStorage
  applied: number
}

const noSnapshotData = new Uint8Array()

/** A cluster led by node 1. */
export class Cluster {
  readonly #options: ClusterOptions
  readonly #members: readonly Member[]
  readonly #leader: Member
  // Payloads and the message queue are reused to keep the harness out of the allocation measurement.
  readonly #payloads: readonly Uint8Array[]
  readonly #queue: PeerMessage[] = []
  #queueLength = 0
  #proposed = 0
  #committed = 0

  constructor(options: ClusterOptions) {
    this.#options = options
    const voters = Array.from({ length: options.nodes }, (_, i) => i + 1)
    this.#members = voters.map((id) => {
      const storage = MemStorage.bootstrap({ voters })
      const raw = new RawNode({ id, storage, coalesceAppends: options.coalesceAppends })
      return { id, raw, storage, applied: 0 }
    })
    this.#payloads = Array.from({ length: 256 }, (_, i) => new Uint8Array(options.payloadBytes).fill(i))
    const [first] = this.#members
    if (first === undefined) throw new Error('A cluster requires at least one node')
    this.#leader = first
    this.#leader.raw.campaign()
    this.drain()
    if (this.#leader.raw.status().role !== 'leader') throw new Error('node 1 was not elected')
  }

  /** Number of committed proposals. */
  get committed(): number {
    return this.#committed
  }

  /** Proposes until at least `entries` more entries are committed. */
  run(entries: number): void {
    const goal = this.#committed + entries
    while (this.#committed < goal) {
      while (this.#proposed - this.#committed < this.#options.inFlight) this.#propose()
      this.#round()
    }
  }

  /** Runs until no node has a pending Ready. */
  drain(): void {
    while (this.#members.some(({ raw }) => raw.hasReady())) this.#round()
  }

  #propose(): void {
    const result = this.#leader.raw.propose(
      this.#options.application?.payload(this.#proposed) ??
        (this.#payloads[this.#proposed & 255] as Uint8Array),
    )
    if (result.index === undefined) throw new Error(`Proposal rejected: ${JSON.stringify(result)}`)
    this.#proposed++
  }

  /** Handles one Ready per node, then delivers the messages. */
  #round(): void {
    for (const member of this.#members) if (member.raw.hasReady()) this.#handleReady(member)
    const queue = this.#queue
    const count = this.#queueLength
    this.#queueLength = 0
    for (let i = 0; i < count; i++) {
      const message = queue[i] as PeerMessage
      ;(this.#members[message.to - 1] as Member).raw.step(message)
    }
  }

  #handleReady(member: Member): void {
    const ready = member.raw.ready()
    this.#send(ready.messages)
    member.storage.append(ready)
    this.#send(ready.persistedMessages)
    const { committedEntries } = ready
    if (committedEntries.length > 0) {
      member.applied = (committedEntries[committedEntries.length - 1] as Entry).index
      if (member === this.#leader) {
        for (let i = 0; i < committedEntries.length; i++) {
          const entry = committedEntries[i] as Entry
          if (entry.type === 'EntryNormal' && entry.data !== null) this.#committed++
        }
      }
      if (this.#options.application !== undefined)
        apply(member.id, committedEntries, this.#options.application)
    }
    member.raw.advance(ready)
    this.#compact(member)
  }

  #send(messages: readonly PeerMessage[]): void {
    // An indexed loop keeps iterator objects out of the allocation measurement.
    for (let i = 0; i < messages.length; i++) this.#queue[this.#queueLength++] = messages[i] as PeerMessage
  }

  #compact({ raw, storage, applied }: Member): void {
    if (applied - storage.firstIndex() < this.#options.compactEvery) return
    storage.createSnapshot(applied, raw.status().confState, noSnapshotData)
    storage.compact(applied)
  }
}

function apply(node: number, entries: readonly Entry[], application: Application): void {
  for (const entry of entries)
    if (entry.type === 'EntryNormal' && entry.data !== null) application.apply(node, entry.data)
}
