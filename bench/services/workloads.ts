/** The workloads whose rates are compared. Each runs unchanged on a member, on a client and on etcd. */

import { randomBytes } from 'node:crypto'

export type Value = string | Uint8Array | readonly unknown[]
type Entry = readonly [key: string, value: string]

/** Takes and returns JavaScript values, so each service pays for its own encoding. */
export interface Store {
  set(key: string, value: Value): Promise<unknown>
  /** Sets a key with a new idempotency key. etcd has no such keys, so its side makes a plain write. */
  setKeyed(key: string, value: Value): Promise<unknown>
  /** Sets a key only if this process still holds its lock, which the first call acquires. */
  setFenced(key: string, value: Value): Promise<unknown>
  /** A linearizable read. etcd does not store the type of a value, so the caller passes `isBytes`. */
  get(key: string, isBytes: boolean): Promise<Value | null | undefined>
  /** Sets all entries atomically. */
  update(entries: readonly Entry[]): Promise<unknown>
  /** Reads one page of entries, and returns their number. */
  list(prefix: string): Promise<number>
  /** Reads any number of entries into a `Map`, and returns its size. */
  load(prefix: string): Promise<number>
  /** Starts a watcher, calls `write`, and resolves once the watcher has received `count` events. */
  receive(prefix: string, count: number, write: () => Promise<unknown>): Promise<unknown>
  /** Acquires and releases a lock that nobody else holds. */
  lock(name: string): Promise<unknown>
  /** Waits for a lock in the order of the requests, and releases it. */
  queueForLock(name: string): Promise<unknown>
}

export interface Workload {
  readonly name: string
  readonly inFlight: number
  /** Set if the follower's disk writes are reported: the bytes that one operation stores. */
  readonly valueBytes?: number
  /** The targets for the rate divided by etcd's, where they are higher than usual. */
  readonly minRatios?: { readonly member?: number; readonly client?: number }
  /** Runs once for each cluster. */
  readonly prepare?: (store: Store) => Promise<unknown>
  readonly run: (store: Store) => Promise<unknown>
}

/** Within etcd's default limit of 128 operations in a transaction. */
const batchSize = 100
const small = randomText(100)
const largeValues: Readonly<Record<string, Value>> = {
  '16 KiB text': randomText(16 * 1024),
  '256 KiB text': randomText(256 * 1024),
  '64 KiB bytes': randomBytes(64 * 1024),
  '45 kB object': customers((ms) => ms),
  '45 kB with dates': customers((ms) => new Date(ms)),
}
let serial = 0

export const workloads: readonly Workload[] = [
  { ...setting('100 B', small, 64), minRatios: { client: 3 } },
  setting('100 B', small, 16),
  setting('100 B', small, 1),
  { ...getting('100 B', small, 64), minRatios: { client: 6 } },
  getting('100 B', small, 4),
  { ...getting('100 B', small, 1), minRatios: { client: 2 } },
  ...Object.entries(largeValues).flatMap(([label, value]) => [
    { ...setting(label, value, 16), valueBytes: bytesOf(value) },
    setting(label, value, 1),
    getting(label, value, 4),
  ]),
  keyedSetting('2 kB text', randomText(2000)),
  keyedSetting('16 KiB text', randomText(16 * 1024)),
  keyedSetting('256 KiB text', randomText(256 * 1024)),
  ...[16, 1].map((inFlight) => ({
    name: `fenced write, ${inFlight} in flight`,
    inFlight,
    run: (store: Store) => store.setFenced(`fenced/${serial % inFlight}`, variantOf(small)),
  })),
  { name: 'update 100 keys', inFlight: 1, run: (store) => fill(store, 'update/', batchSize) },
  {
    name: 'list 1,000 keys',
    inFlight: 1,
    prepare: (store) => fill(store, 'list/', 1000),
    run: async (store) => checkLength(await store.list('list/'), 1000),
  },
  {
    name: '1,000 events to a watcher',
    inFlight: 1,
    run: (store) => store.receive('watch/', 1000, () => fill(store, 'watch/', 1000)),
  },
  { name: 'free lock', inFlight: 1, minRatios: { member: 1.3 }, run: (store) => store.lock('free') },
  { name: 'contended lock, 8 in flight', inFlight: 8, run: (store) => store.queueForLock('contended') },
  // This comes last, because its keys make every later snapshot larger.
  {
    name: 'load 50,000 keys',
    inFlight: 1,
    prepare: (store) => fill(store, 'load/', 50_000),
    run: async (store) => checkLength(await store.load('load/'), 50_000),
  },
]

function setting(label: string, value: Value, inFlight: number): Workload {
  return {
    name: `set ${label}, ${inFlight} in flight`,
    inFlight,
    run: (store) => store.set(`set/${serial % inFlight}`, variantOf(value)),
  }
}

function keyedSetting(label: string, value: Value): Workload {
  const inFlight = 16
  return {
    name: `keyed set ${label}, ${inFlight} in flight`,
    inFlight,
    run: (store) => store.setKeyed(`set/${serial % inFlight}`, variantOf(value)),
  }
}

function getting(label: string, value: Value, inFlight: number): Workload {
  const key = `get/${label}`
  return {
    name: `get ${label}, ${inFlight} in flight`,
    inFlight,
    prepare: (store) => store.set(key, value),
    run: async (store) =>
      checkLength((await store.get(key, value instanceof Uint8Array))?.length, value.length),
  }
}

/** Returns a new value each time, so that no service can skip a write or reuse an encoding. */
function variantOf(value: Value): Value {
  serial++
  if (typeof value === 'string') return `${serial}${value}`
  if (!(value instanceof Uint8Array)) return [serial, ...value]
  const copy = Buffer.from(value)
  copy.writeUInt32LE(serial)
  return copy
}

async function fill(store: Store, prefix: string, count: number): Promise<void> {
  for (let first = 0; first < count; first += batchSize) {
    const keys = Array.from({ length: batchSize }, (_, i) => prefix + String(first + i).padStart(6, '0'))
    await store.update(keys.map((key) => [key, variantOf(small) as string]))
  }
}

function checkLength(actual: number | undefined, expected: number): void {
  if (actual !== expected) throw new Error(`Expected a result of length ${expected}, got ${actual}`)
}

function bytesOf(value: Value): number {
  return Array.isArray(value) ? JSON.stringify(value).length : value.length
}

function randomText(length: number): string {
  return randomBytes(length / 2).toString('hex')
}

function customers(toTime: (ms: number) => number | Date): object[] {
  return Array.from({ length: 500 }, (_, id) => ({
    id,
    name: `customer-${id}`,
    plan: 'team',
    seats: id % 50,
    tags: ['eu', 'paid'],
    since: toTime(1.7e12 + id),
  }))
}
