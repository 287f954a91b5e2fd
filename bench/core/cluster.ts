/** A cluster of RawNodes in one thread. Messages are passed by reference, so only the core is measured. */

import { type Entry, MemStorage, RawNode, type PeerMessage } from 'quorate-raft'
import { withDeviations } from '../../src/core/deviations.ts'
import type { Workload } from './protocol.ts'
import { newPayload, StateMachine } from './state-machine.ts'

export interface ClusterOptions extends Workload {
  readonly coalesceAppends: boolean
}

interface Member {
  readonly id: number
  readonly raw: RawNode
  readonly storage: MemStorage
  readonly machine: StateMachine
  applied: number
}

const noSnapshotData = new Uint8Array()

/** A cluster led by node 1. */
export class Cluster {
  readonly #options: ClusterOptions
  readonly #members: readonly Member[]
  readonly #leader: Member
  // The message queue is reused so that the harness causes no garbage collection.
  readonly #queue: PeerMessage[] = []
  #queueLength = 0
  #proposed = 0

  constructor(options: ClusterOptions) {
    this.#options = options
    const voters = Array.from({ length: options.nodes }, (_, i) => i + 1)
    this.#members = voters.map((id) => {
      const storage = MemStorage.bootstrap({ voters })
      const raw = new RawNode({
        id,
        storage,
        ...withDeviations({ coalesceAppends: options.coalesceAppends }),
      })
      return { id, raw, storage, machine: new StateMachine(), applied: 0 }
    })
    this.#leader = this.#members[0] as Member
    this.#leader.raw.campaign()
    this.drain()
    if (this.#leader.raw.status().role !== 'leader') throw new Error('node 1 was not elected')
  }

  /** Number of committed proposals. */
  get committed(): number {
    return this.#leader.machine.applied
  }

  get machines(): StateMachine[] {
    return this.#members.map(({ machine }) => machine)
  }

  /** Proposes until at least `entries` more entries are committed. */
  run(entries: number): void {
    const goal = this.committed + entries
    while (this.committed < goal) {
      while (this.#proposed - this.committed < this.#options.inFlight) this.#propose()
      this.#round()
    }
  }

  /** Runs until no node has a pending Ready. */
  drain(): void {
    while (this.#members.some(({ raw }) => raw.hasReady())) this.#round()
  }

  #propose(): void {
    const result = this.#leader.raw.propose(newPayload(this.#options.payloadBytes, this.#proposed))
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
    for (let i = 0; i < committedEntries.length; i++) {
      const entry = committedEntries[i] as Entry
      if (entry.type === 'EntryNormal' && entry.data !== null) member.machine.apply(entry.data)
      member.applied = entry.index
    }
    member.raw.advance(ready)
    this.#compact(member)
  }

  #send(messages: readonly PeerMessage[]): void {
    for (let i = 0; i < messages.length; i++) this.#queue[this.#queueLength++] = messages[i] as PeerMessage
  }

  #compact({ raw, storage, applied }: Member): void {
    if (applied - storage.firstIndex() < this.#options.compactEvery) return
    storage.createSnapshot(applied, raw.status().confState, noSnapshotData)
    storage.compact(applied)
  }
}
