/** Builders for entries, snapshots and configurations. */

import type {
  ConfChangeTransition,
  ConfChangeType,
  ConfChangeV1,
  ConfChangeV2,
  ConfState,
  Entry,
  EntryNormal,
  LogIndex,
  NodeId,
  Snapshot,
  Term,
} from 'quorate-raft'

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Encodes a string as UTF-8. */
export function bytes(content: string): Uint8Array {
  return encoder.encode(content)
}

/** Decodes UTF-8. */
export function text(data: Uint8Array): string {
  return decoder.decode(data)
}

/** Returns a normal entry whose command defaults to `index@term`. */
export function entry(index: LogIndex, term: Term, data: string | null = `${index}@${term}`): EntryNormal {
  return { type: 'EntryNormal', term, index, data: data === null ? null : bytes(data) }
}

/** Returns one entry per element of `terms`, starting at index `first`. */
export function entriesOf(terms: readonly Term[], first: LogIndex = 1): EntryNormal[] {
  return terms.map((term, i) => entry(first + i, term))
}

export function termsOf(entries: readonly Entry[]): Term[] {
  return entries.map(({ term }) => term)
}

/** Returns a configuration whose voters default to 1, 2 and 3. */
export function confState(fields: Partial<ConfState> = {}): ConfState {
  return {
    voters: [1, 2, 3],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
    ...fields,
  }
}

/** Returns a snapshot with placeholder data. */
export function snapshotAt(index: LogIndex, term: Term, voters: readonly NodeId[] = [1, 2, 3]): Snapshot {
  return { index, term, confState: confState({ voters }), data: bytes(`state at ${index}`) }
}

/** Returns the commands in `entries`, skipping no-ops and configuration changes. */
export function commands(entries: readonly Entry[]): readonly string[] {
  return entries.flatMap((e) => (e.type === 'EntryNormal' && e.data !== null ? text(e.data) : []))
}

/** Returns a single-server configuration change. */
export function confChange(type: ConfChangeType, nodeId: NodeId): ConfChangeV1 {
  return { version: 1, type, nodeId, context: null }
}

/** Returns a change of any number of servers. `confChangeV2('auto')` leaves a joint configuration. */
export function confChangeV2(
  transition: ConfChangeTransition,
  ...changes: readonly (readonly [ConfChangeType, NodeId])[]
): ConfChangeV2 {
  return {
    version: 2,
    transition,
    changes: changes.map(([type, nodeId]) => ({ type, nodeId })),
    context: null,
  }
}
