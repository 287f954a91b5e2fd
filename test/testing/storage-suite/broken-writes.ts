/** Deliberately broken storages that mishandle write batches or the hard state. */

import type { Entry, HardState, WriteBatch } from 'quorate-raft'
import { type BrokenStorage, JournalStorage } from './journal-storage.ts'

class EmptiesBatch extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append({ ...batch, entries: [...batch.entries] })
    if (batch.entries.length > 3) (batch.entries as Entry[]).length = 0
  }
}

class StateFirst extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append({ hardState: batch.hardState, entries: [], snapshot: null, mustSync: batch.mustSync })
    super.append({ ...batch, hardState: null })
  }
}

class SnapshotFirst extends JournalStorage {
  override append(batch: WriteBatch): void {
    if (batch.snapshot !== null && batch.entries.length > 0)
      super.append({ ...batch, hardState: null, entries: [] })
    super.append(batch.entries.length > 0 ? { ...batch, snapshot: null } : batch)
  }
}

class WritesUpToGap extends JournalStorage {
  override append(batch: WriteBatch): void {
    const first = batch.entries[0]?.index ?? 0
    const gap = batch.entries.findIndex(({ index }, i) => index !== first + i)
    if (gap > 0) super.append({ ...batch, entries: batch.entries.slice(0, gap) })
    super.append(batch)
  }
}

class SwallowsErrors extends JournalStorage {
  override append(batch: WriteBatch): void {
    try {
      super.append(batch)
    } catch {
      // The bug: the error is swallowed.
    }
  }
}

class SortsEntries extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append({ ...batch, entries: batch.entries.toSorted((a, b) => a.index - b.index) })
  }
}

class RenumbersEntries extends JournalStorage {
  override append(batch: WriteBatch): void {
    const first = batch.entries[0]?.index ?? 0
    if (this.lastIndex() > 0 || batch.snapshot !== null || first < 2) return super.append(batch)
    super.append({
      ...batch,
      entries: batch.entries.map((entry, i) => Object.assign({}, entry, { index: i + 1 })),
    })
  }
}

class HidesUnsynced extends JournalStorage {
  readonly #unsynced: WriteBatch[] = []

  override append(batch: WriteBatch): void {
    if (!batch.mustSync && batch.snapshot === null) this.#unsynced.push(batch)
    else for (const queued of [...this.#unsynced.splice(0), batch]) super.append(queued)
  }
}

class LosesEvery5000th extends JournalStorage {
  override append(batch: WriteBatch): void {
    const entries = batch.entries.map((entry) =>
      entry.index % 5000 === 0 ? { ...entry, type: 'EntryNormal' as const, data: null } : entry,
    )
    super.append({ ...batch, entries })
  }
}

class ForgetsState extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append({ ...batch, hardState: batch.entries.length > 0 ? null : batch.hardState })
  }
}

class ErasesState extends JournalStorage {
  #hasHardState = false

  override append(batch: WriteBatch): void {
    super.append(batch)
    this.#hasHardState = batch.hardState !== null
  }

  override hardState(): HardState | null {
    return this.#hasHardState ? super.hardState() : null
  }
}

class MergesVote extends JournalStorage {
  override append(batch: WriteBatch): void {
    const { hardState } = batch
    const vote = hardState?.vote ?? this.hardState()?.vote ?? null
    super.append({ ...batch, hardState: hardState === null ? null : { ...hardState, vote } })
  }
}

class IgnoresCommit extends JournalStorage {
  override append(batch: WriteBatch): void {
    const isSame =
      batch.hardState?.term === this.hardState()?.term && batch.hardState?.vote === this.hardState()?.vote
    super.append({ ...batch, hardState: isSame ? null : batch.hardState })
  }
}

class NoVoteIsZero extends JournalStorage {
  override hardState(): HardState | null {
    const state = super.hardState()
    return state?.vote === null ? { ...state, vote: 0 } : state
  }
}

class DefaultHardState extends JournalStorage {
  override hardState(): HardState {
    return super.hardState() ?? { term: 0, vote: null, commit: 0 }
  }
}

class ReusesHardState extends JournalStorage {
  readonly #state = { term: 0, vote: null, commit: 0 }

  override hardState(): HardState | null {
    const state = super.hardState()
    return state === null ? null : Object.assign(this.#state, state)
  }
}

export const brokenWrites: readonly BrokenStorage[] = [
  ['mutates the batch', EmptiesBatch, 'does not mutate a batch'],
  [
    'writes the hard state before validating entries',
    StateFirst,
    'atomically rejects a batch with a gap after the last index',
  ],
  [
    'installs the snapshot before validating entries',
    SnapshotFirst,
    'atomically rejects a batch with a gap after its snapshot',
  ],
  [
    'writes the entries before a gap',
    WritesUpToGap,
    'atomically rejects a batch with a gap between its entries',
  ],
  [
    'silently ignores an invalid batch',
    SwallowsErrors,
    'atomically rejects a batch with a gap after the last index',
  ],
  ['sorts entries', SortsEntries, 'atomically rejects a batch with descending indexes'],
  ['renumbers the first entries', RenumbersEntries, 'rejects a first entry whose index is not 1'],
  ['hides unsynced writes', HidesUnsynced, 'makes unsynced writes readable immediately'],
  ['loses every 5,000th entry', LosesEvery5000th, 'stores 10,000 entries written in 1,000 batches'],
  ['drops a hard state written with entries', ForgetsState, 'stores a hard state and entries from one batch'],
  ['erases the hard state if a batch has none', ErasesState, 'keeps the hard state if a batch has none'],
  [
    'keeps the vote of an earlier term',
    MergesVote,
    'replaces every field of the hard state and changes nothing else',
  ],
  [
    'ignores a change of only the commit index',
    IgnoresCommit,
    'replaces every field of the hard state and changes nothing else',
  ],
  ['turns a null vote into 0', NoVoteIsZero, 'stores a hard state without a vote'],
  ['has a hard state when empty', DefaultHardState, 'has no hard state when empty'],
  ['reuses its hard state object', ReusesHardState, 'does not mutate values that it returned earlier'],
]
