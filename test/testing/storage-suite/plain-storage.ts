/**
 * The smallest storages that the interfaces allow. They have no optional part and no other property, share no
 * code with MemStorage, and lose their unsynced writes even when they are closed.
 */

import {
  type AsyncStorage,
  type Entry,
  entrySize,
  type HardState,
  type Snapshot,
  type Storage,
  type WriteBatch,
} from 'quorate-raft'
import { toAsyncStorage } from '../../../src/cluster/api/storage-adapter.ts'

/** Everything that a storage holds. */
export interface Stored {
  readonly compacted: { readonly index: number; readonly term: number }
  readonly entries: readonly Entry[]
  readonly hardState: HardState | null
  readonly snapshot: Snapshot | null
  readonly configuration: ReturnType<Storage['confState']>
  readonly metadata: Uint8Array | null
}

const noMembers = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }

const empty: Stored = {
  compacted: { index: 0, term: 0 },
  entries: [],
  hardState: null,
  snapshot: null,
  configuration: { confState: noMembers, index: 0 },
  metadata: null,
}

function termAt({ compacted, entries }: Stored, index: number): ReturnType<Storage['term']> {
  if (index < compacted.index) return 'compacted'
  if (index === compacted.index) return compacted.term
  return entries[index - compacted.index - 1]?.term ?? 'unavailable'
}

function storedTermAt(state: Stored, index: number): number {
  const term = termAt(state, index)
  if (typeof term === 'string') throw new Error(`Entry ${index} is ${term}`)
  return term
}

function withSnapshot(state: Stored, snapshot: Snapshot): Stored {
  const { index, confState } = snapshot
  if (index <= (state.snapshot?.index ?? 0)) throw new Error('The snapshot is stale')
  const configuration = index < state.configuration.index ? state.configuration : { confState, index }
  return { ...state, snapshot, configuration }
}

function withEntries(state: Stored, entries: readonly Entry[]): Stored {
  const first = entries[0]?.index
  if (first === undefined) return state
  for (const [i, { index, term }] of entries.entries()) {
    const previousTerm = entries[i - 1]?.term ?? storedTermAt(state, first - 1)
    if (index !== first + i || term < previousTerm) throw new Error(`Entry ${index} is out of order`)
  }
  return { ...state, entries: state.entries.slice(0, first - state.compacted.index - 1).concat(entries) }
}

function plainStorage(disk: { synced: Stored }): Storage {
  let state = disk.synced
  const lastIndex = () => state.compacted.index + state.entries.length
  return {
    hardState: () => state.hardState,
    confState: () => state.configuration,
    firstIndex: () => state.compacted.index + 1,
    lastIndex,
    term: (index) => termAt(state, index),
    snapshot: () => state.snapshot ?? 'temporarily-unavailable',
    metadata: () => state.metadata,
    entries(lo, hi, maxSize) {
      const first = state.compacted.index + 1
      if (lo < first) return 'compacted'
      if (hi > lastIndex() + 1) return 'unavailable'
      let size = 0
      return state.entries.slice(lo - first, hi - first).filter((entry, i) => {
        size += entrySize(entry)
        return i === 0 || size <= maxSize
      })
    },
    append({ snapshot, entries, hardState, mustSync }) {
      const base =
        snapshot === null ? state : { ...withSnapshot(state, snapshot), compacted: snapshot, entries: [] }
      state = { ...withEntries(base, entries), hardState: hardState ?? state.hardState }
      if (mustSync || snapshot !== null) disk.synced = state
    },
    createSnapshot(index, confState, data) {
      const snapshot = { index, term: storedTermAt(state, index), confState, data }
      state = withSnapshot(state, snapshot)
      disk.synced = state
      return snapshot
    },
    saveConfState(confState, index) {
      if (index > (state.snapshot?.index ?? 0)) state = { ...state, configuration: { confState, index } }
    },
    saveMetadata(metadata) {
      state = { ...state, metadata }
      disk.synced = { ...disk.synced, metadata }
    },
    compact(index) {
      if (index <= state.compacted.index) return
      if (index > (state.snapshot?.index ?? 0)) throw new Error(`No snapshot covers entry ${index}`)
      const compacted = { index, term: storedTermAt(state, index) }
      state = { ...state, compacted, entries: state.entries.slice(index - state.compacted.index) }
    },
  }
}

/** Returns the hooks of `storageSuite`. A restarted storage finds what `load` returns. */
export function plainHooks(kind: 'Storage' | 'AsyncStorage', load = (stored: Stored) => stored) {
  const disks = new WeakMap<Storage | AsyncStorage, { synced: Stored }>()
  function open(synced: Stored): Storage | AsyncStorage {
    const disk = { synced }
    const storage = kind === 'Storage' ? plainStorage(disk) : toAsyncStorage(plainStorage(disk))
    disks.set(storage, disk)
    return storage
  }
  const reopen = (storage: Storage | AsyncStorage) => open(load(disks.get(storage)!.synced))
  async function crashDuring(storage: Storage | AsyncStorage, batch: WriteBatch, steps: number) {
    if (steps === 0) return reopen(storage)
    await toAsyncStorage(storage).write(batch)
    return null
  }
  return { create: () => open(empty), reopen, crash: reopen, crashDuring }
}
