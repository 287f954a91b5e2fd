/** Tests that every entry type, byte value and integer size round-trips unchanged. */

import type { ConfState, Entry } from '../../core/types.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import { patternBytes, assertEqual } from '../assert.ts'
import { storageCase, type StorageCase } from './fixture.ts'
import { bytes, entriesOf, entry, entryVariants, joint, members, snapshotAt, write } from './helpers.ts'

async function assertRoundTrip(storage: AsyncStorage, data: Uint8Array | null): Promise<void> {
  const index = storage.lastIndex() + 1
  const expected = data?.slice() ?? null
  await write(storage, { entries: [entry(index, 1, data)] })
  assertEqual(`entry ${index}`, storage.entries(index, index + 1, Infinity), [entry(index, 1, expected)])
}

const confStates: readonly ConfState[] = [
  members([1]),
  members([1, 2, 3, 4, 5], { learners: [6, 7] }),
  joint,
  { ...joint, autoLeave: false },
  members([2 ** 32, Number.MAX_SAFE_INTEGER]),
]

const dataCases: readonly StorageCase[] = [
  storageCase('round-trips every entry variant', async (storage) => {
    const variants = entryVariants(1, 3)
    await write(storage, { entries: variants })
    for (const variant of variants) {
      assertEqual(`entry ${variant.index}`, storage.entries(variant.index, variant.index + 1, Infinity), [
        variant,
      ])
    }
    assertEqual('all entries', storage.entries(1, variants.length + 1, Infinity), variants)
  }),
  storageCase('distinguishes null data from empty data', async (storage) => {
    await assertRoundTrip(storage, null)
    await assertRoundTrip(storage, new Uint8Array())
    await assertRoundTrip(storage, Uint8Array.of(0))
  }),
  storageCase('round-trips every byte value', async (storage) => {
    await assertRoundTrip(
      storage,
      Uint8Array.from({ length: 256 }, (_, value) => value),
    )
    await assertRoundTrip(storage, Uint8Array.of(0, 0, 0))
    await assertRoundTrip(storage, Uint8Array.of(1, 0, 2, 0))
    // Byte order marks and invalid UTF-8, then characters that need escaping.
    await assertRoundTrip(storage, Uint8Array.of(0xef, 0xbb, 0xbf, 0xff, 0xfe, 0xc3, 0x28))
    await assertRoundTrip(storage, bytes('\r\n\'"\\\t;--'))
  }),
  storageCase('stores only the viewed range of a larger buffer', async (storage) => {
    const buffer = patternBytes(100)
    await assertRoundTrip(storage, buffer.subarray(10, 20))
    await assertRoundTrip(storage, buffer.subarray(90))
    await assertRoundTrip(storage, buffer.subarray(50, 50))
  }),
  storageCase('round-trips 1 MiB entries', async (storage) => {
    const large = [
      entry(1, 1, patternBytes(2 ** 20)),
      entry(2, 1, bytes('small')),
      entry(3, 1, patternBytes(2 ** 20 + 1)),
    ]
    await write(storage, { entries: large })
    assertEqual('entries(1, 4, Infinity)', storage.entries(1, 4, Infinity), large)
  }),
  storageCase('round-trips empty, binary and 1 MiB snapshot data', async (storage) => {
    const all = [
      new Uint8Array(),
      Uint8Array.from({ length: 256 }, (_, value) => value),
      patternBytes(2 ** 20),
    ]
    for (const [i, data] of all.entries()) {
      const snapshot = { ...snapshotAt(10 * (i + 1), 2), data }
      await write(storage, { snapshot })
      assertEqual('snapshot()', storage.snapshot(), snapshot)
    }
  }),
  storageCase('round-trips every configuration variant', async (storage) => {
    for (const [i, confState] of confStates.entries()) {
      const snapshot = snapshotAt(10 * (i + 1), 2, confState)
      await write(storage, { snapshot })
      assertEqual('snapshot()', storage.snapshot(), snapshot)
      assertEqual('confState()', storage.confState(), { confState, index: snapshot.index })
    }
  }),
]

/** The limits of 31-, 32-, 48- and 53-bit integers. The last leaves room for higher indexes. */
const edges = [2 ** 31, 2 ** 32, 2 ** 48, Number.MAX_SAFE_INTEGER - 20]

const integerCases: readonly StorageCase[] = edges.map((edge) => ({
  name: `round-trips indexes and terms near ${edge}`,
  async run(fixture) {
    let storage = await fixture.open()
    const snapshotIndex = edge - 3
    const entries: readonly Entry[] = entriesOf(
      [snapshotIndex, edge - 1, edge - 1, edge, edge, edge + 1],
      snapshotIndex + 1,
    )
    const hardState = { term: edge + 1, vote: edge, commit: snapshotIndex + 4 }
    await write(storage, { snapshot: snapshotAt(snapshotIndex, snapshotIndex), entries, hardState })
    assertEqual('hardState()', storage.hardState(), hardState)
    assertEqual('firstIndex()', storage.firstIndex(), snapshotIndex + 1)
    assertEqual('lastIndex()', storage.lastIndex(), snapshotIndex + 6)
    assertEqual('entries()', storage.entries(snapshotIndex + 1, snapshotIndex + 7, Infinity), entries)
    assertEqual(`term(${edge})`, storage.term(edge), edge - 1)
    storage = await fixture.verifyStored(storage)

    const confState = members([edge, edge + 1])
    const created = await storage.writeSnapshot(edge, confState, bytes('own'))
    assertEqual('createSnapshot()', created, { index: edge, term: edge - 1, confState, data: bytes('own') })
    storage.compact(edge)
    assertEqual('firstIndex() after compaction', storage.firstIndex(), edge + 1)
    assertEqual(`term(${edge}) after compaction`, storage.term(edge), edge - 1)
    assertEqual(`term(${edge - 1}) after compaction`, storage.term(edge - 1), 'compacted')
    await write(storage, { entries: entriesOf([edge + 2], edge + 2) })
    assertEqual('lastIndex() after overwriting the tail', storage.lastIndex(), edge + 2)
    await fixture.verifyStored(storage)
  },
}))

export const payloadCases: readonly StorageCase[] = [...dataCases, ...integerCases]
