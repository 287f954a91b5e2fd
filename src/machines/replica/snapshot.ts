/**
 * Writes and reads the snapshot of a set of machines. A snapshot is a sequence of records, each preceded by
 * its length as a big-endian uint32. A record is a JSON array (`SnapshotRecord`), followed by the values that
 * are encoded as bytes, which are its attachments (common/encoding/encoded.ts).
 *
 * `format` is the first record, and `end` the last. `required` holds the earliest version whose code can run
 * on the data, if that is below the application version that the cluster has activated. The `rows`, `staged`
 * and `events` records belong to the `machine` record before them. `staged` has the rows of the copy that a
 * migration converts. `events` has the machine's recent events, so that a watcher can resume on any member.
 */

import { describeValue, unsupportedFormatError } from '../../base/errors.ts'
import { ChunkReader, type Chunks, encodeUint32 } from '../../common/encoding/chunks.ts'
import {
  attach,
  detach,
  fromReference,
  type Reference,
  toBytes,
  toReference,
} from '../../common/encoding/encoded.ts'
import { assertFormatVersion } from '../../common/encoding/format-version.ts'
import type { TimeSlice } from '../../common/time/time-slice.ts'
import { type MachineRows, Store } from '../data/store.ts'
import type { StoredEvent } from '../watch/history.ts'
import { format, readableFormats } from './effect.ts'

export interface StoredMachine extends MachineRows {
  /** The retained events, the last of which has the sequence number `lastEvent`. */
  readonly events: StoredEvent[]
  readonly lastEvent: number
}

export interface StoredMachines {
  readonly machines: ReadonlyMap<string, StoredMachine>
  /** `null` if the required version is the activated one. */
  readonly requiredVersion: number | null
}

/** An event whose values are encoded, as in the history, or are references, as in a record. */
type EventWith<Data> = Omit<StoredEvent, 'data' | 'row'> & {
  readonly data: Data
  readonly row?: Data | undefined
}

type SnapshotRecord =
  | readonly ['format', format: number]
  | readonly ['required', version: number]
  | readonly ['machine', name: string, lastEvent: number]
  | readonly ['rows' | 'staged', table: string, rows: [key: string, row: Reference][]]
  | readonly ['events', events: EventWith<Reference>[]]
  | readonly ['end']

/** The approximate size of a record, which takes about a millisecond to write. */
const recordBytes = 64 * 1024
/** The assumed size of a row or an event without its text. */
const itemBytes = 32

export async function* writeSnapshot(stored: StoredMachines, slice: TimeSlice): AsyncGenerator<Uint8Array> {
  // `recordsOf` fills this array with the attachments of the record that it yields, and `splice` empties it.
  const attachments: Uint8Array[] = []
  for (const record of recordsOf(stored, attachments)) {
    const bytes = toBytes(attach(JSON.stringify(record), attachments.splice(0)))
    yield encodeUint32(bytes.length)
    yield bytes
    while (slice.isOver()) await slice.next()
  }
}

function* recordsOf(
  { machines, requiredVersion }: StoredMachines,
  attachments: Uint8Array[],
): Generator<SnapshotRecord> {
  yield ['format', format]
  if (requiredVersion !== null) yield ['required', requiredVersion]
  for (const [name, { store, staged, events, lastEvent }] of machines) {
    yield ['machine', name, lastEvent]
    yield* rowsOf('rows', store, attachments)
    if (staged !== null) yield* rowsOf('staged', staged, attachments)
    for (const batch of batches(events, ({ key, data, row = '' }) => key.length + data.length + row.length))
      yield ['events', batch.map((event) => convertData(event, (data) => toReference(data, attachments)))]
  }
  yield ['end']
}

function* rowsOf(
  type: 'rows' | 'staged',
  store: Store,
  attachments: Uint8Array[],
): Generator<SnapshotRecord> {
  for (const table of store.tables)
    for (const rows of batches(store.rows(table).entries(), ([key, text]) => key.length + text.length))
      yield [type, table, rows.map(([key, row]) => [key, toReference(row, attachments)])]
}

function convertData<From, To>(event: EventWith<From>, convert: (data: From) => To): EventWith<To> {
  const { key, data, row, revision, timestamp, version } = event
  const newData = convert(data)
  const newRow = row === undefined ? undefined : convert(row)
  return { key, data: newData, row: newRow, revision, timestamp, version }
}

function* batches<T>(items: Iterable<T>, sizeOf: (item: T) => number): Generator<T[]> {
  let batch: T[] = []
  let bytes = 0
  for (const item of items) {
    batch.push(item)
    bytes += itemBytes + sizeOf(item)
    if (bytes < recordBytes) continue
    yield batch
    batch = []
    bytes = 0
  }
  if (batch.length > 0) yield batch
}

/** Reads the output of {@link writeSnapshot}, which may be split at any byte. */
export async function readSnapshot(chunks: Chunks, slice: TimeSlice): Promise<StoredMachines> {
  const reader = new ChunkReader(chunks)
  const machines = new Map<string, StoredMachine>()
  let requiredVersion: number | null = null
  // The machine of the latest `machine` record, to which the following rows and events belong.
  let currentMachine: StoredMachine | null = null

  for (let isFirst = true; ; isFirst = false) {
    const length = await reader.readUint32()
    const bytes = length === null ? null : await reader.read(length)
    if (bytes === null) throw new RangeError('the snapshot is truncated, or was not written by `machines`')

    const [text, attachments] = detach(bytes)
    const record = JSON.parse(text) as SnapshotRecord
    if (isFirst) assertFormat(record)
    else if (record[0] === 'end') return { machines, requiredVersion }
    else if (record[0] === 'required') requiredVersion = record[1]
    else if (record[0] === 'machine') {
      const [, name, lastEvent] = record
      currentMachine = { store: new Store(), staged: null, events: [], lastEvent }
      machines.set(name, currentMachine)
    } else addRowsOrEvents(currentMachine, record, attachments)

    while (slice.isOver()) await slice.next()
  }
}

function assertFormat(first: SnapshotRecord): void {
  if (first[0] !== 'format') throw new RangeError('the snapshot was not written by `machines`')
  assertFormatVersion('the snapshot of the machines', first[1], readableFormats)
}

/** @throws RaftError (`ERR_UNSUPPORTED_FORMAT`) if the record has another type, or there is no machine yet */
function addRowsOrEvents(to: StoredMachine | null, record: SnapshotRecord, attachments: Uint8Array[]): void {
  if (to !== null && (record[0] === 'rows' || record[0] === 'staged')) {
    const [type, table, rows] = record
    const store = type === 'rows' ? to.store : (to.staged ??= new Store())
    store.apply(rows.map(([key, row]) => [table, key, fromReference(row, attachments)]))
  } else if (to !== null && record[0] === 'events') {
    for (const event of record[1])
      to.events.push(convertData(event, (data) => fromReference(data, attachments)))
  } else {
    const type = describeValue(record[0])
    throw unsupportedFormatError(`Cannot restore the machines: their snapshot has the unknown record ${type}`)
  }
}
