/**
 * Checks the five properties of figure 3 after every call to a node. Also checks that reads are linearizable,
 * that a server persists before it responds, and that it votes once per term. Uses only traces, status,
 * storage and messages.
 */

import type { Entry, LogIndex, NodeId, PeerMessage, RoleName, Snapshot, Term, TraceEvent } from 'quorate-raft'
import { text } from './entries.ts'
import { type Observer, type Server, snapshotCommands } from './server.ts'

/** The term and content of the entry at one index. */
interface EntrySummary {
  readonly term: Term
  readonly content: string
}

/**
 * A copy of a server's state, rebuilt from its trace. Includes unpersisted entries. `base` is the snapshot
 * index.
 */
interface TracedState {
  base: LogIndex
  baseTerm: Term
  entries: Entry[]
  commit: LogIndex
  role: RoleName
}

export class SafetyChecker implements Observer {
  /**
   * The highest commit index on any server so far. The bootstrap snapshot at index 1 starts out committed.
   */
  #highestCommit: LogIndex = 1
  readonly #states = new Map<NodeId, TracedState>()
  readonly #leaders = new Map<Term, NodeId>()
  readonly #votes = new Map<string, NodeId>()
  /**
   * Maps each `index@term` to the previous entry's term and its own content. Log Matching follows by
   * induction.
   */
  readonly #fingerprints = new Map<string, string>()
  readonly #committed = new Map<LogIndex, EntrySummary & { readonly commitTerm: Term }>([
    [1, { term: 1, content: '-', commitTerm: 0 }],
  ])
  readonly #minReadIndexes = new Map<string, LogIndex>()
  /** Thrown after the current call returns, because a trace listener must not throw. */
  #violation: unknown = null

  started(server: Server): void {
    const { storage } = server
    const base = storage.firstIndex() - 1
    const stored = storage.entries(base + 1, storage.lastIndex() + 1, Infinity)
    const state: TracedState = {
      base,
      baseTerm: storage.term(base) as Term,
      entries: typeof stored === 'string' ? [] : [...stored],
      commit: base,
      role: 'follower',
    }
    this.#states.set(server.id, state)
    this.#onCommit(server, state, server.node.status().commit)
    this.called(server)
  }

  traced(server: Server, event: TraceEvent): void {
    const state = this.#states.get(server.id)
    if (state === undefined) return // The node is still being constructed.
    try {
      this.#onEvent(server, state, event)
    } catch (error) {
      this.#violation ??= error
    }
  }

  #onEvent(server: Server, state: TracedState, event: TraceEvent): void {
    if (event.type === 'entriesAppended') this.#onAppend(server, state, event.entries, event.truncatedFrom)
    else if (event.type === 'committed') this.#onCommit(server, state, event.to)
    else if (event.type === 'snapshotRestored') this.#onSnapshot(server, state, event.index)
    else if (event.type === 'roleChanged') {
      state.role = event.to
      if (event.to === 'leader') this.#onElected(server, state, event.term)
    }
  }

  /** Verifies that the trace accounts for the node's status. */
  called(server: Server): void {
    if (this.#violation instanceof Error) throw this.#violation
    const state = this.#stateOf(server)
    const { lastIndex, commit, role } = server.node.status()
    if (lastIndex !== lastIndexOf(state))
      throwViolation(server, `has last index ${lastIndex}, traced ${lastIndexOf(state)}`)
    if (commit !== state.commit) throwViolation(server, `has commit ${commit}, traced ${state.commit}`)
    if (role !== state.role) throwViolation(server, `is ${role}, traced as ${state.role}`)
  }

  sent(server: Server, message: PeerMessage): void {
    const { type } = message
    if (type === 'MsgVoteResp' && !message.reject) this.#onVote(server, message.term, message.to)
    if (type === 'MsgVote') this.#onVote(server, message.term, server.id)
    if (type !== 'MsgAppResp' && type !== 'MsgVoteResp') return
    const { storage } = server
    const persistedTerm = storage.hardState()?.term ?? 0
    if (persistedTerm < message.term)
      throwViolation(server, `sends ${type} before persisting term ${message.term}`)
    // A later term may have replaced the acknowledged entries before they were written, which is safe.
    const isCurrent = persistedTerm === message.term
    if (isCurrent && type === 'MsgAppResp' && !message.reject && storage.lastIndex() < message.match)
      throwViolation(
        server,
        `acknowledges index ${message.match} but has persisted only ${storage.lastIndex()}`,
      )
  }

  applied(server: Server, entry: Entry): void {
    const summary = this.#committed.get(entry.index)
    if (summary === undefined)
      return throwViolation(server, `applies entry ${entry.index}, which is not committed`)
    if (summary.term !== entry.term || summary.content !== contentOf(entry))
      throwViolation(
        server,
        `applies ${formatEntry(entry)} at ${entry.index}, but ${summary.content}@${summary.term} was committed (State Machine Safety)`,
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
      throwViolation(
        server,
        `restores [${actual.join()}] at ${snapshot.index}, but [${expected.join()}] was committed`,
      )
  }

  readRequested(context: string): void {
    this.#minReadIndexes.set(context, this.#highestCommit)
  }

  readConfirmed(server: Server, context: string, index: LogIndex): void {
    const minIndex = this.#minReadIndexes.get(context) ?? 0
    if (index < minIndex)
      throwViolation(server, `serves "${context}" at index ${index}, but ${minIndex} was already committed`)
  }

  #onElected(server: Server, state: TracedState, term: Term): void {
    const other = this.#leaders.get(term)
    if (other !== undefined) throwViolation(server, `leads term ${term}, as did ${other} (Election Safety)`)
    this.#leaders.set(term, server.id)
    for (const [index, summary] of this.#committed) {
      if (summary.commitTerm >= term || index <= state.base) continue
      if (summaryAt(state, index)?.term !== summary.term)
        throwViolation(
          server,
          `leads term ${term} without the committed entry ${index} (Leader Completeness)`,
        )
    }
  }

  #onAppend(
    server: Server,
    state: TracedState,
    entries: readonly Entry[],
    truncatedFrom: LogIndex | null,
  ): void {
    const first = entries[0]?.index ?? 0
    const last = lastIndexOf(state)
    if (state.role === 'leader' && (truncatedFrom !== null || first !== last + 1))
      throwViolation(server, `changes its log at ${first} as leader (Leader Append-Only)`)
    if (first > last + 1 || first <= state.base || (truncatedFrom ?? last + 1) !== first)
      throwViolation(
        server,
        `appends at index ${first} with last index ${last} and truncatedFrom ${truncatedFrom}`,
      )
    if (first <= state.commit) throwViolation(server, `replaces the committed entry ${first}`)
    state.entries.length = first - 1 - state.base
    for (const entry of entries) {
      const fingerprint = `${summaryAt(state, entry.index - 1)?.term ?? state.baseTerm} ${contentOf(entry)}`
      const key = `${entry.index}@${entry.term}`
      const known = this.#fingerprints.get(key)
      if (known !== undefined && known !== fingerprint)
        throwViolation(server, `has ${fingerprint} at ${key}, another log has ${known} (Log Matching)`)
      this.#fingerprints.set(key, fingerprint)
      state.entries.push(entry)
    }
  }

  #onCommit(server: Server, state: TracedState, to: LogIndex): void {
    const { term } = server.node.status()
    for (let index = state.commit + 1; index <= to; index++) {
      const summary = summaryAt(state, index)
      if (summary === undefined) return throwViolation(server, `commits ${index}, which it does not hold`)
      const known = this.#committed.get(index)
      if (known === undefined) this.#committed.set(index, { ...summary, commitTerm: term })
      else if (known.term !== summary.term || known.content !== summary.content)
        throwViolation(
          server,
          `commits ${summary.content}@${summary.term} at ${index}, but ${known.content}@${known.term} was committed (State Machine Safety)`,
        )
    }
    state.commit = Math.max(state.commit, to)
    this.#highestCommit = Math.max(this.#highestCommit, to)
  }

  #onSnapshot(server: Server, state: TracedState, index: LogIndex): void {
    const summary = this.#committed.get(index)
    if (summary === undefined)
      return throwViolation(server, `restores a snapshot at ${index}, which is not committed`)
    if (state.role !== 'follower') throwViolation(server, `restores a snapshot as ${state.role}`)
    state.base = index
    state.baseTerm = summary.term
    state.entries = []
    state.commit = index
  }

  #onVote(server: Server, term: Term, candidate: NodeId): void {
    const key = `${server.id} in term ${term}`
    const other = this.#votes.get(key)
    if (other !== undefined && other !== candidate)
      throwViolation(server, `votes for ${candidate} in term ${term}, after ${other} (§5.2)`)
    this.#votes.set(key, candidate)
  }

  #stateOf(server: Server): TracedState {
    const state = this.#states.get(server.id)
    if (state === undefined) throw new Error(`server ${server.id} was never started`)
    return state
  }
}

function lastIndexOf(state: TracedState): LogIndex {
  return state.base + state.entries.length
}

function summaryAt(state: TracedState, index: LogIndex): EntrySummary | undefined {
  const entry = state.entries[index - state.base - 1]
  if (entry !== undefined) return { term: entry.term, content: contentOf(entry) }
  return index === state.base ? { term: state.baseTerm, content: '?' } : undefined
}

/** Returns a comparable form of an entry's payload. Only commands start with "=". */
function contentOf(entry: Entry): string {
  if (entry.type === 'EntryNormal') return entry.data === null ? '-' : `=${text(entry.data)}`
  return entry.change === null ? 'leave' : JSON.stringify(entry.change)
}

function formatEntry(entry: Entry): string {
  return `${contentOf(entry)}@${entry.term}`
}

function throwViolation(server: Server, violation: string): never {
  throw new Error(`server ${server.id} ${violation}`)
}
