import { MemStorage, type NodeId, type PeerMessage, type Random, RawNode } from 'quorate-raft'

/** The log is compacted once it has this many applied entries. */
const maxAppliedEntries = 100
/** The leader keeps at most this many applied entries for a follower, which may be dead. */
const maxRetainedEntries = 1000

const encode = (value: number): Uint8Array => new TextEncoder().encode(String(value))
const decode = (data: Uint8Array): number => Number(new TextDecoder().decode(data))

/** The member of one group on one server. Its state machine is a counter. */
export class Replica {
  readonly raw: RawNode
  total = 0
  readonly #storage: MemStorage

  constructor(id: NodeId, voters: readonly NodeId[], random: Random) {
    this.#storage = MemStorage.bootstrap({ voters })
    this.raw = new RawNode({ id, storage: this.#storage, random })
  }

  /** A follower forwards the command. Like any proposal, it may be lost if a server fails. */
  add(amount: number): void {
    const { dropped } = this.raw.propose(encode(amount))
    if (dropped !== undefined) throw new Error(`The proposal was dropped: ${dropped}`)
  }

  /** Stores and applies all pending work, and returns the messages to send. */
  process(): PeerMessage[] {
    const messages: PeerMessage[] = []
    while (this.raw.hasReady()) {
      const ready = this.raw.ready()
      this.#storage.append(ready)
      messages.push(...ready.messages, ...ready.persistedMessages)
      if (ready.snapshot !== null) this.total = decode(ready.snapshot.data)
      for (const entry of ready.committedEntries) {
        if (entry.type !== 'EntryNormal') this.raw.applyConfChange(entry)
        else if (entry.data !== null) this.total += decode(entry.data)
      }
      this.raw.advance(ready)
      const applied = ready.committedEntries.at(-1)?.index
      if (applied !== undefined) this.#compact(applied)
    }
    return messages
  }

  #compact(applied: number): void {
    const last = this.#storage.snapshot()
    if (last !== 'temporarily-unavailable' && applied <= last.index + maxAppliedEntries) return
    this.#storage.createSnapshot(applied, this.raw.status().confState, encode(this.total))

    // A follower that fell behind the log during each snapshot transfer would never catch up.
    const oldest = Math.max(this.#storage.firstIndex() - 1, applied - maxRetainedEntries)
    let index = applied
    for (const { state, match, next } of this.raw.status().progress) {
      const position = state === 'StateReplicate' ? match : next - 1
      if (position >= oldest) index = Math.min(index, position)
    }
    this.#storage.compact(index)
  }
}
