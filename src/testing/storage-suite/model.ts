/** Randomized tests that compare a storage with a reference model after every operation. */

import { emptyConfState } from '../../core/conf-state.ts'
import { countWithin } from '../../core/entry-size.ts'
import { type Random, seededRandom } from '../../core/random.ts'
import type { ConfState, Entry, EntryId, HardState, LogIndex, Snapshot, Term } from '../../core/types.ts'
import type { AsyncStorage, WriteBatch } from '../../storage/storage.ts'
import { difference, withContext, patternBytes, assertThrows, assertEqual, addContext } from '../assert.ts'
import type { StorageFixture, StorageCase } from './fixture.ts'
import { batchOf, bytes, type Contents, contentsOf, entry, entryVariants, joint, members } from './helpers.ts'

/** A minimal implementation of the storage contract. It does not validate its input. */
export class Model {
  hardState: HardState | null = null
  snapshot: Snapshot | null = null
  /** The entry preceding `entries[0]`. */
  compacted: EntryId = { index: 0, term: 0 }
  entries: readonly Entry[] = []
  #savedConfState: { readonly confState: ConfState; readonly index: LogIndex } | null = null

  get lastIndex(): LogIndex {
    return this.compacted.index + this.entries.length
  }

  get commit(): LogIndex {
    return Math.max(this.hardState?.commit ?? 0, this.snapshot?.index ?? 0)
  }

  get confState(): { readonly confState: ConfState; readonly index: LogIndex } {
    const { confState, index } = this.snapshot ?? { confState: emptyConfState, index: 0 }
    return this.#savedConfState !== null && this.#savedConfState.index > index
      ? this.#savedConfState
      : { confState, index }
  }

  term(index: LogIndex): number {
    return index === this.compacted.index ? this.compacted.term : (this.#entry(index)?.term ?? 0)
  }

  append({ hardState, entries, snapshot }: WriteBatch): void {
    if (snapshot !== null) {
      this.snapshot = snapshot
      this.compacted = { index: snapshot.index, term: snapshot.term }
      this.entries = []
    }
    const first = entries[0]?.index ?? this.lastIndex + 1
    this.entries = [...this.entries.slice(0, first - this.compacted.index - 1), ...entries]
    if (hardState !== null) this.hardState = hardState
  }

  createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): void {
    this.snapshot = { index, term: this.term(index), confState, data }
  }

  saveConfState(confState: ConfState, index: LogIndex): void {
    this.#savedConfState = { confState, index }
  }

  compact(index: LogIndex): void {
    const compacted = { index, term: this.term(index) }
    this.entries = this.entries.slice(index - this.compacted.index)
    this.compacted = compacted
  }

  clone(): Model {
    const clone = new Model()
    clone.hardState = this.hardState
    clone.snapshot = this.snapshot
    clone.compacted = this.compacted
    clone.entries = this.entries
    clone.#savedConfState = this.#savedConfState
    return clone
  }

  contents(): Contents {
    const { compacted, entries } = this
    return {
      firstIndex: compacted.index + 1,
      lastIndex: this.lastIndex,
      terms: [compacted.term, ...entries.map(({ term }) => term)],
      entries,
      snapshot: this.snapshot ?? 'temporarily-unavailable',
      hardState: this.hardState,
      confState: this.confState,
    }
  }

  #entry(index: LogIndex): Entry | undefined {
    return this.entries[index - this.compacted.index - 1]
  }
}

interface Action {
  readonly name: string
  readonly applyToStorage: (storage: AsyncStorage) => unknown
  readonly applyToModel: (model: Model) => void
}

/** Returns a random integer in `[low, high]`. */
function between(random: Random, low: number, high: number): number {
  return low + Math.floor(random() * (high - low + 1))
}

function oneOf<Value>(random: Random, values: readonly Value[]): Value {
  return values[between(random, 0, values.length - 1)] as Value
}

function randomAction(random: Random, model: Model): Action {
  const minSnapshotIndex = (model.snapshot?.index ?? 0) + 1
  // Appends are repeated to make them more likely.
  const actions: (() => Action)[] = [
    () => appendAction(randomBatch(random, model)),
    () => appendAction(randomBatch(random, model)),
    () => appendAction(randomBatch(random, model)),
    () => gapAction(random, model),
  ]
  if (random() < 0.3) actions.push(() => appendAction(randomSnapshotBatch(random, model)))
  if (
    minSnapshotIndex <= model.commit &&
    minSnapshotIndex > model.compacted.index &&
    model.commit <= model.lastIndex
  )
    actions.push(() => createSnapshotAction(random, between(random, minSnapshotIndex, model.commit)))
  if ((model.snapshot?.index ?? 0) > model.compacted.index)
    actions.push(() => compactAction(between(random, model.compacted.index + 1, model.snapshot?.index ?? 0)))
  if (model.confState.index < model.commit)
    actions.push(() => saveConfStateAction(random, between(random, model.confState.index + 1, model.commit)))
  return oneOf(random, actions)()
}

function appendAction(batch: WriteBatch): Action {
  const { entries, hardState, snapshot, mustSync } = batch
  const parts: string[] = []
  if (snapshot !== null) parts.push(`snapshot at ${snapshot.index} of term ${snapshot.term}`)
  if (entries.length > 0) parts.push(`entries ${entries[0]?.index ?? 0} to ${entries.at(-1)?.index ?? 0}`)
  if (hardState !== null) parts.push(`hard state of term ${hardState.term}`)
  return {
    name: `append ${parts.join(' and ') || 'nothing'}${mustSync ? '' : ', not synced'}`,
    applyToStorage: (storage) => storage.write(batch),
    applyToModel: (model) => model.append(batch),
  }
}

/** Returns a batch that extends the log or overwrites uncommitted entries. */
function randomBatch(random: Random, model: Model): WriteBatch {
  const term = Math.max(1, model.term(model.lastIndex)) + (random() < 0.3 ? between(random, 1, 3) : 0)
  const extendsLog = random() < 0.6
  const first = extendsLog ? model.lastIndex + 1 : between(random, model.commit + 1, model.lastIndex + 1)
  const entries = randomEntries(random, first, term, between(random, 0, 6))
  const last = entries.length === 0 ? model.lastIndex : first + entries.length - 1
  return batchOf({
    entries,
    hardState: random() < 0.5 ? randomHardState(random, term, between(random, model.commit, last)) : null,
    mustSync: random() < 0.6,
  })
}

function randomEntries(random: Random, first: number, term: Term, count: number): readonly Entry[] {
  if (random() < 0.1) return entryVariants(first, term)
  return Array.from({ length: count }, (_, i) =>
    entry(first + i, term, random() < 0.2 ? null : patternBytes(between(random, 0, 60))),
  )
}

function randomHardState(random: Random, term: Term, commit: number): WriteBatch['hardState'] {
  return { term: term + between(random, 0, 2), vote: random() < 0.3 ? null : between(random, 1, 5), commit }
}

/** Returns a batch that installs a snapshot from the leader. */
function randomSnapshotBatch(random: Random, model: Model): WriteBatch {
  const index = model.commit + between(random, 1, 12)
  const term = Math.max(1, model.term(model.lastIndex)) + between(random, 0, 1)
  return batchOf({
    snapshot: {
      index,
      term,
      confState: randomConfState(random),
      data: patternBytes(between(random, 0, 100)),
    },
    entries: random() < 0.5 ? randomEntries(random, index + 1, term, between(random, 1, 3)) : [],
    hardState: randomHardState(random, term, index),
  })
}

function randomConfState(random: Random): ConfState {
  return random() < 0.2 ? joint : members([1, 2, 3, 4, 5].slice(0, between(random, 1, 5)), { learners: [9] })
}

function gapAction(random: Random, model: Model): Action {
  const first = model.lastIndex + between(random, 2, 9)
  const batch = batchOf({
    entries: [entry(first, Math.max(1, model.term(model.lastIndex)))],
    hardState: { term: 1000, vote: null, commit: model.commit },
  })
  return {
    name: `append with a gap before ${first}`,
    applyToStorage: (storage) => assertThrows('a batch with a gap', () => storage.write(batch)),
    applyToModel: () => {},
  }
}

function createSnapshotAction(random: Random, index: number): Action {
  const confState = randomConfState(random)
  const data = bytes(`state of ${index}`)
  return {
    name: `createSnapshot(${index})`,
    applyToStorage: (storage) => storage.writeSnapshot(index, confState, data),
    applyToModel: (model) => model.createSnapshot(index, confState, data),
  }
}

function saveConfStateAction(random: Random, index: number): Action {
  const confState = randomConfState(random)
  return {
    name: `saveConfState(${index})`,
    applyToStorage: (storage) => storage.writeConfState(confState, index),
    applyToModel: (model) => model.saveConfState(confState, index),
  }
}

function compactAction(index: number): Action {
  return {
    name: `compact(${index})`,
    applyToStorage: (storage) => storage.compact(index),
    applyToModel: (model) => model.compact(index),
  }
}

const actionsPerSeed = 150
const batchesPerSeed = 60
const restartProbability = 0.1
const crashProbability = 0.3

async function runActions(fixture: StorageFixture, seed: number, mayRestart: boolean): Promise<void> {
  const random = seededRandom(seed)
  const model = new Model()
  let storage = await fixture.open()
  for (let i = 1; i <= actionsPerSeed; i++) {
    if (mayRestart && random() < restartProbability) {
      await sync(storage, model)
      storage = await fixture.reopen(storage)
      await compare(`seed ${seed}, step ${i}: restart`, random, storage, model)
    }
    const action = randomAction(random, model)
    const context = `seed ${seed}, step ${i}: ${action.name}`
    await withContext(context, () => action.applyToStorage(storage))
    action.applyToModel(model)
    await compare(context, random, storage, model)
  }
}

/** Syncs before a restart, because the contract allows unsynced writes to be lost. */
async function sync(storage: AsyncStorage, model: Model): Promise<void> {
  const hardState = model.hardState ?? { term: 1, vote: null, commit: model.commit }
  const batch = batchOf({ hardState })
  await storage.write(batch)
  model.append(batch)
}

async function compare(context: string, random: Random, storage: AsyncStorage, model: Model): Promise<void> {
  await withContext(context, () => {
    assertEqual('the storage', contentsOf(storage), model.contents())
    const { index } = model.compacted
    if (index > 0) assertEqual(`term(${index - 1})`, storage.term(index - 1), 'compacted')
    assertEqual(`term(${model.lastIndex + 1})`, storage.term(model.lastIndex + 1), 'unavailable')
    if (model.entries.length > 0) compareRandomRange(random, storage, model)
  })
}

function compareRandomRange(
  random: Random,
  storage: AsyncStorage,
  { compacted, lastIndex, entries }: Model,
): void {
  const lo = between(random, compacted.index + 1, lastIndex)
  const hi = between(random, lo + 1, lastIndex + 1)
  const limit = between(random, 0, 300)
  const from = lo - compacted.index - 1
  const count = countWithin(entries, limit, from, hi - compacted.index - 1)
  assertEqual(
    `entries(${lo}, ${hi}, ${limit})`,
    storage.entries(lo, hi, limit),
    entries.slice(from, from + count),
  )
}

async function runWithCrashes(fixture: StorageFixture, seed: number): Promise<void> {
  const random = seededRandom(seed)
  // A crash may leave the last synced state or any later one.
  let allowedStates: Model[] = [new Model()]
  let storage = await fixture.open()
  for (let i = 1; i <= batchesPerSeed; i++) {
    const model = allowedStates.at(-1) as Model
    const batch =
      random() < 0.9 ? randomBatch(random, model) : batchOf({ snapshot: randomSnapshot(random, model) })
    const context = `seed ${seed}, batch ${i}`
    await withContext(context, () => storage.write(batch))
    const next = model.clone()
    next.append(batch)
    allowedStates = batch.mustSync ? [next] : [...allowedStates, next]
    if (random() > crashProbability) continue
    storage = await fixture.crash(storage)
    allowedStates = [assertRecovered(`${context}, after a power loss`, storage, allowedStates)]
  }
}

function randomSnapshot(random: Random, model: Model): NonNullable<Model['snapshot']> {
  const index = model.commit + between(random, 1, 9)
  const term = Math.max(1, model.term(model.lastIndex))
  return { index, term, confState: members([1]), data: new Uint8Array(between(random, 0, 9)) }
}

/** Returns the model in `allowedStates` that the recovered storage equals. Throws if there is none. */
export function assertRecovered(
  context: string,
  storage: AsyncStorage,
  allowedStates: readonly Model[],
): Model {
  const actual = contentsOf(storage)
  const recovered = allowedStates.find((model) => difference(actual, model.contents()) === null)
  if (recovered !== undefined) return recovered
  // This assertion always fails, and describes the difference.
  try {
    assertEqual('the recovered storage', actual, (allowedStates[0] as Model).contents())
  } catch (error) {
    throw addContext(
      `${context}: the storage matches none of the ${allowedStates.length} allowed states`,
      error,
    )
  }
  return allowedStates[0] as Model
}

export const randomCases: readonly StorageCase[] = [
  {
    name: 'matches the model under random operations',
    async run(fixture) {
      for (const seed of fixture.seeds) await runActions(fixture, seed, false)
    },
  },
  {
    name: 'matches the model under random operations and restarts',
    needs: 'reopen',
    async run(fixture) {
      for (const seed of fixture.seeds) await runActions(fixture, seed, true)
    },
  },
  {
    name: 'keeps all synced batches and no partial batch under random power losses',
    needs: 'crash',
    async run(fixture) {
      for (const seed of fixture.seeds) await runWithCrashes(fixture, seed)
    },
  },
]
