/** A group of RawNodes in one thread, messages by reference: what is measured is the core, and nothing around it. */

import { type Entry, MemStorage, RawNode, type PeerMessage } from 'quorate'

/** How the group is set up, and what it is given to do. */
export interface Load {
  readonly nodes: number
  /** Proposals that are under way at once: after each round as many are proposed as were committed. */
  readonly outstanding: number
  readonly payloadBytes: number
  readonly coalesceAppends: boolean
  /** Entries after which each node drops its log, as a service would behind a snapshot. */
  readonly compactEvery: number
  /** What is proposed, and what is done with what is applied; without, payloads are a few that are used again, and nothing. */
  readonly work?: Work
}

/** A state machine's side of it. */
interface Work {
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

/** A group that is led by node 1. */
export class Cluster {
  readonly #load: Load
  readonly #members: readonly Member[]
  readonly #leader: Member
  // Some distinct payloads: a new one for each entry would measure the allocator.
  readonly #payloads: readonly Uint8Array[]
  /** What is on its way, and how much of it. One array for all rounds: what it costs to grow new ones is not the core's. */
  readonly #mail: PeerMessage[] = []
  #mailed = 0
  #proposed = 0
  #committed = 0

  constructor(load: Load) {
    this.#load = load
    const voters = Array.from({ length: load.nodes }, (_, i) => i + 1)
    this.#members = voters.map((id) => {
      const storage = MemStorage.bootstrap({ voters })
      const raw = new RawNode({ id, storage, coalesceAppends: load.coalesceAppends })
      return { id, raw, storage, applied: 0 }
    })
    this.#payloads = Array.from({ length: 256 }, (_, i) => new Uint8Array(load.payloadBytes).fill(i))
    const [first] = this.#members
    if (first === undefined) throw new Error('a group has at least one member')
    this.#leader = first
    this.#leader.raw.campaign()
    this.drain()
    if (this.#leader.raw.status().role !== 'leader') throw new Error('node 1 was not elected')
  }

  /** Committed so far. */
  get committed(): number {
    return this.#committed
  }

  /** Keeps `outstanding` proposals under way until `entries` more are committed. */
  run(entries: number): void {
    const goal = this.#committed + entries
    while (this.#committed < goal) {
      while (this.#proposed - this.#committed < this.#load.outstanding) this.#propose()
      this.#round()
    }
  }

  /** Goes on until nothing is under way. */
  drain(): void {
    while (this.#members.some(({ raw }) => raw.hasReady())) this.#round()
  }

  #propose(): void {
    const result = this.#leader.raw.propose(
      this.#load.work?.payload(this.#proposed) ?? (this.#payloads[this.#proposed & 255] as Uint8Array),
    )
    if (result.index === undefined) throw new Error(`not appended: ${JSON.stringify(result)}`)
    this.#proposed++
  }

  /** One Ready per node, plus delivery. */
  #round(): void {
    for (const member of this.#members) if (member.raw.hasReady()) this.#handleReady(member)
    const mail = this.#mail
    const count = this.#mailed
    this.#mailed = 0
    for (let i = 0; i < count; i++) {
      const message = mail[i] as PeerMessage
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
      if (this.#load.work !== undefined) apply(member.id, committedEntries, this.#load.work)
    }
    member.raw.advance(ready)
    this.#compact(member)
  }

  #send(messages: readonly PeerMessage[]): void {
    for (let i = 0; i < messages.length; i++) this.#mail[this.#mailed++] = messages[i] as PeerMessage
  }

  #compact({ raw, storage, applied }: Member): void {
    if (applied - storage.firstIndex() < this.#load.compactEvery) return
    storage.createSnapshot(applied, raw.status().confState, noSnapshotData)
    storage.compact(applied)
  }
}

function apply(node: number, entries: readonly Entry[], work: Work): void {
  for (const entry of entries)
    if (entry.type === 'EntryNormal' && entry.data !== null) work.apply(node, entry.data)
}
