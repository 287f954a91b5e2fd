/**
 * Checks the five properties of figure 3 after every call to a node. Also checks that reads are linearizable, that a server
 * persists before it responds, and that it votes once per term. Uses only traces, status, storage and messages.
 */

import type { Entry, LogIndex, NodeId, PeerMessage, RoleName, Snapshot, Term, TraceEvent } from 'quorate'
import { type Observer, type Server, snapshotCommands } from './server.ts'
import { text } from './entries.ts'

/** The term and content of the entry at one index. */
interface Slot {
  readonly term: Term
  readonly content: string
}

/** A copy of a server's state, rebuilt from its trace. Includes unpersisted entries. `base` is the snapshot index. */
interface Shadow {
  base: LogIndex
  baseTerm: Term
  entries: Entry[]
  commit: LogIndex
  role: RoleName
}

export class SafetyChecker implements Observer {
  /** The highest commit index on any server so far. The bootstrap snapshot at index 1 starts out committed. */
  #highestCommit: LogIndex = 1
  readonly #shadows = new Map<NodeId, Shadow>()
  readonly #leaders = new Map<Term, NodeId>()
  readonly #votes = new Map<string, NodeId>()
  /** Maps each `index@term` to the previous entry's term and its own content. Log Matching follows by induction. */
  readonly #entries = new Map<string, string>()
  readonly #committed = new Map<LogIndex, Slot & { readonly commitTerm: Term }>([
    [1, { term: 1, content: '-', commitTerm: 0 }],
  ])
  readonly #reads = new Map<string, LogIndex>()
  /** Thrown after the current call returns, because a trace listener must not throw. */
  #violation: unknown = null

  started(server: Server): void {
    const { storage } = server
    const base = storage.firstIndex() - 1
    const stored = storage.entries(base + 1, storage.lastIndex() + 1, Infinity)
    const shadow: Shadow = {
      base,
      baseTerm: storage.term(base) as Term,
      entries: typeof stored === 'string' ? [] : [...stored],
      commit: base,
      role: 'follower',
    }
    this.#shadows.set(server.id, shadow)
    this.#onCommit(server, shadow, server.node.status().commit)
    this.called(server)
  }

  traced(server: Server, event: TraceEvent): void {
    const shadow = this.#shadows.get(server.id)
    if (shadow === undefined) return // The node is still being constructed.
    try {
      this.#onEvent(server, shadow, event)
    } catch (error) {
      this.#violation ??= error
    }
  }

  #onEvent(server: Server, shadow: Shadow, event: TraceEvent): void {
    if (event.type === 'entriesAppended') this.#onAppend(server, shadow, event.entries, event.truncatedFrom)
    else if (event.type === 'committed') this.#onCommit(server, shadow, event.to)
    else if (event.type === 'snapshotRestored') this.#onSnapshot(server, shadow, event.index)
    else if (event.type === 'roleChanged') {
      shadow.role = event.to
      if (event.to === 'leader') this.#onElected(server, shadow, event.term)
    }
  }

  /** Verifies that the trace accounts for the node's status. */
  called(server: Server): void {
    if (this.#violation instanceof Error) throw this.#violation
    const shadow = this.#shadowOf(server)
    const { lastIndex, commit, role } = server.node.status()
    if (lastIndex !== lastIndexOf(shadow))
      violated(server, `has last index ${lastIndex}, traced ${lastIndexOf(shadow)}`)
    if (commit !== shadow.commit) violated(server, `has commit ${commit}, traced ${shadow.commit}`)
    if (role !== shadow.role) violated(server, `is ${role}, traced as ${shadow.role}`)
  }

  sent(server: Server, message: PeerMessage): void {
    const { type } = message
    if (type === 'MsgVoteResp' && !message.reject) this.#onVote(server, message.term, message.to)
    if (type === 'MsgVote') this.#onVote(server, message.term, server.id)
    if (type !== 'MsgAppResp' && type !== 'MsgVoteResp') return
    const { storage } = server
    const durable = storage.hardState()?.term ?? 0
    if (durable < message.term) violated(server, `sends ${type} before persisting term ${message.term}`)
    // A later term may have replaced the acknowledged entries before they were written, which is safe.
    const isCurrent = durable === message.term
    if (isCurrent && type === 'MsgAppResp' && !message.reject && storage.lastIndex() < message.match)
      violated(server, `acknowledges index ${message.match} but has persisted only ${storage.lastIndex()}`)
  }

  applied(server: Server, entry: Entry): void {
    const slot = this.#committed.get(entry.index)
    if (slot === undefined) return violated(server, `applies entry ${entry.index}, which is not committed`)
    if (slot.term !== entry.term || slot.content !== contentOf(entry))
      violated(
        server,
        `applies ${describe(entry)} at ${entry.index}, others ${slot.content}@${slot.term} (State Machine Safety)`,
      )
  }

  restored(server: Server, snapshot: Snapshot): void {
    const expected: string[] = []
    for (let index = 1; index <= snapshot.index; index++) {
      const content = this.#committed.get(index)?.content ?? '-'
      if (content.startsWith('=')) expected.push(content.slice(1))
    }
    const actual = snapshotCommands(snapshot)
    if (actual.join() !== expected.join())
      violated(
        server,
        `restores [${actual.join()}] at ${snapshot.index}, others applied [${expected.join()}]`,
      )
  }

  readRequested(context: string): void {
    this.#reads.set(context, this.#highestCommit)
  }

  readConfirmed(server: Server, context: string, index: LogIndex): void {
    const minIndex = this.#reads.get(context) ?? 0
    if (index < minIndex)
      violated(server, `serves "${context}" at index ${index}, but ${minIndex} was already committed`)
  }

  #onElected(server: Server, shadow: Shadow, term: Term): void {
    const other = this.#leaders.get(term)
    if (other !== undefined) violated(server, `leads term ${term}, as did ${other} (Election Safety)`)
    this.#leaders.set(term, server.id)
    for (const [index, slot] of this.#committed) {
      if (slot.commitTerm >= term || index <= shadow.base) continue
      if (slotAt(shadow, index)?.term !== slot.term)
        violated(server, `leads term ${term} without the committed entry ${index} (Leader Completeness)`)
    }
  }

  #onAppend(server: Server, shadow: Shadow, entries: readonly Entry[], truncatedFrom: LogIndex | null): void {
    const first = entries[0]?.index ?? 0
    const last = lastIndexOf(shadow)
    if (shadow.role === 'leader' && (truncatedFrom !== null || first !== last + 1))
      violated(server, `changes its log at ${first} as leader (Leader Append-Only)`)
    if (first > last + 1 || first <= shadow.base || (truncatedFrom ?? last + 1) !== first)
      violated(server, `appends at index ${first} with last index ${last} and truncatedFrom ${truncatedFrom}`)
    if (first <= shadow.commit) violated(server, `replaces the committed entry ${first}`)
    shadow.entries.length = first - 1 - shadow.base
    for (const entry of entries) {
      const before = `${slotAt(shadow, entry.index - 1)?.term ?? shadow.baseTerm} ${contentOf(entry)}`
      const key = `${entry.index}@${entry.term}`
      const known = this.#entries.get(key)
      if (known !== undefined && known !== before)
        violated(server, `has ${before} at ${key}, another log has ${known} (Log Matching)`)
      this.#entries.set(key, before)
      shadow.entries.push(entry)
    }
  }

  #onCommit(server: Server, shadow: Shadow, to: LogIndex): void {
    const { term } = server.node.status()
    for (let index = shadow.commit + 1; index <= to; index++) {
      const slot = slotAt(shadow, index)
      if (slot === undefined) return violated(server, `commits ${index}, which it does not hold`)
      const known = this.#committed.get(index)
      if (known === undefined) this.#committed.set(index, { ...slot, commitTerm: term })
      else if (known.term !== slot.term || known.content !== slot.content)
        violated(
          server,
          `commits ${slot.content}@${slot.term} at ${index}, others ${known.content}@${known.term} (State Machine Safety)`,
        )
    }
    shadow.commit = Math.max(shadow.commit, to)
    this.#highestCommit = Math.max(this.#highestCommit, to)
  }

  #onSnapshot(server: Server, shadow: Shadow, index: LogIndex): void {
    const slot = this.#committed.get(index)
    if (slot === undefined) return violated(server, `restores a snapshot at ${index}, which is not committed`)
    if (shadow.role !== 'follower') violated(server, `restores a snapshot as ${shadow.role}`)
    shadow.base = index
    shadow.baseTerm = slot.term
    shadow.entries = []
    shadow.commit = index
  }

  #onVote(server: Server, term: Term, candidate: NodeId): void {
    const key = `${server.id} in term ${term}`
    const other = this.#votes.get(key)
    if (other !== undefined && other !== candidate)
      violated(server, `votes for ${candidate} in term ${term}, after ${other} (§5.2)`)
    this.#votes.set(key, candidate)
  }

  #shadowOf(server: Server): Shadow {
    const shadow = this.#shadows.get(server.id)
    if (shadow === undefined) throw new Error(`server ${server.id} was never started`)
    return shadow
  }
}

function lastIndexOf(shadow: Shadow): LogIndex {
  return shadow.base + shadow.entries.length
}

function slotAt(shadow: Shadow, index: LogIndex): Slot | undefined {
  const entry = shadow.entries[index - shadow.base - 1]
  if (entry !== undefined) return { term: entry.term, content: contentOf(entry) }
  return index === shadow.base ? { term: shadow.baseTerm, content: '?' } : undefined
}

/** Returns a comparable form of an entry's payload. Only commands start with "=". */
function contentOf(entry: Entry): string {
  if (entry.type === 'EntryNormal') return entry.data === null ? '-' : `=${text(entry.data)}`
  return entry.change === null ? 'leave' : JSON.stringify(entry.change)
}

function describe(entry: Entry): string {
  return `${contentOf(entry)}@${entry.term}`
}

function violated(server: Server, violation: string): never {
  throw new Error(`server ${server.id} ${violation}`)
}
