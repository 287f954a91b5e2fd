/**
 * Who has taken part in the group: its leader writes it into the log. A node whose disk was wiped has forgotten how it voted and what it
 * acknowledged; by this the others can tell it from one that is new (thesis §3.8).
 */

import { isMember } from '../core/conf-state.ts'
import type { RawNode } from '../core/raw-node.ts'
import type { Entry, LogIndex, NodeId, Term } from '../core/types.ts'
import type { AsyncStorage } from '../storage/storage.ts'
import { sealPresent, unseal } from './envelope.ts'

/** Those of whom it is known, as far as the log is applied. It is part of every snapshot. */
export type Participants = Set<NodeId>

/** Bytes of entries that are looked through at a time. */
const partBytes = 1024 * 1024

/** What it needs of its node. */
export interface RollCallOwner {
  readonly raw: RawNode
  readonly storage: AsyncStorage
  readonly participants: Participants
}

export class RollCall {
  readonly #node: RollCallOwner
  #written: { readonly index: LogIndex; readonly term: Term } | null = null

  constructor(node: RollCallOwner) {
    this.#node = node
  }

  /** On a leader: writes down who has acknowledged something and is not in the log yet. Called now and then. */
  write(): void {
    const { role, term, applied, progress } = this.#node.raw.status()
    if (role !== 'leader' || progress.length === 1) return
    if (this.#written !== null && this.#written.term === term && this.#written.index > applied) return
    const missing = progress.filter(({ id, match }) => match > 0 && !this.#node.participants.has(id))
    if (missing.length === 0) return
    const { index } = this.#node.raw.propose(sealPresent(missing.map(({ id }) => id)))
    this.#written = index === undefined ? null : { index, term }
  }

  /**
   * Has `id` taken part? That it was written down counts before it is committed, too. `null` if it has, and was removed: whoever has not
   * read of that yet may ask for its vote, so it has to wait until it is added again. `null` also while a snapshot is being installed: it
   * may say so, and is not read yet.
   */
  knows(id: NodeId): boolean | null {
    const { applied, firstIndex, confState } = this.#node.raw.status()
    if (applied + 1 < firstIndex) return null
    if (this.#node.participants.has(id)) return isMember(confState, id) || null
    const end = this.#node.storage.lastIndex() + 1
    for (let from = applied + 1; from < end;) {
      const entries = this.#node.storage.entries(from, end, partBytes)
      if (typeof entries === 'string' || entries.length === 0) return false
      if (entries.some((entry) => isPresent(entry, id))) return true
      from += entries.length
    }
    return false
  }
}

function isPresent(entry: Entry, id: NodeId): boolean {
  if (entry.type !== 'EntryNormal' || entry.data === null) return false
  const envelope = unseal(entry.data)
  return envelope.type === 'present' && envelope.nodes.includes(id)
}
