/** The built-in application: counters whose values depend on the order of all additions. */

import { decodeText, encodeText } from '../../../src/codec/bytes.ts'
import { CommandRejectedError } from '../../../src/common/api/errors.ts'
import type { ApplyContext, Codec } from '../../../src/common/api/state-machine.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import type { Application, SimulatedClient } from './application.ts'
import type { Config } from './config.ts'
import type { SimulatedDisk } from './database.ts'
import { machinesApplication } from './machines/built-in.ts'

interface Addition {
  readonly key: number
  /** Version 2 introduces negative amounts. */
  readonly amount: number
  readonly padding: string
}

const keys = 4
const hasChecksum = (seed: number): boolean => seed % 7 > 0

export function builtInApplication({ seed, machine: kind, load }: Config): Application {
  // A load consists of additions.
  if (kind === 'machines' && load === null) return machinesApplication(seed)
  const hasVersions = seed % 11 > 2
  const width = seed % 3 === 0 ? 600 : 8
  const release =
    (number: 1 | 2): Application['stateMachine'] =>
    (disk) => {
      const counters = new Counters(width)
      const machine = {
        ...inMemory(counters, seed),
        ...(hasVersions && number === 2 && version2(counters, seed)),
      }
      if (kind === 'sync') return machine
      if (kind === 'async') return asynchronous(machine)
      const durable = { ...machine, ...onDisk(counters, disk, seed % 3 > 0) }
      return seed % 5 < 2 ? durable : asynchronous(durable)
    }
  return {
    stateMachine: release(2),
    previous: release(1),
    workload: (client) => workload(client, hasVersions),
  }
}

class Counters {
  readonly #width: number
  values: readonly number[] = Array.from({ length: keys }, () => 0)

  /** @param width - the size of a counter in a snapshot */
  constructor(width: number) {
    this.#width = width
  }

  add({ key, amount }: Addition, { timestamp, version }: ApplyContext): number {
    if (amount < 0 && version < 2) throw new RangeError(`version ${version} has no negative amounts`)
    const value = (31 * (this.values[key] as number) + amount + timestamp) % 1_000_003
    // The decision depends on the state, so a retry that is applied again has another outcome.
    if (value % 8 === 0) throw new CommandRejectedError('multiple-of-8', { details: { value } })
    this.values = this.values.map((old, i) => (i === key ? value : old))
    return value
  }

  encode(value: number): Uint8Array {
    return encodeText(`${value} `.padEnd(this.#width))
  }

  restore(snapshot: Uint8Array): void {
    this.values = decodeText(snapshot).trim().split(/ +/).map(Number)
  }
}

/** The seed selects the ways to take and restore a snapshot, and whether there is a checksum. */
function inMemory(counters: Counters, seed: number) {
  const snapshots = [
    () => encodeText(counters.values.join(' ')),
    () => {
      const { values } = counters
      return { serialize: () => values.map((value) => counters.encode(value)) }
    },
    function* () {
      for (let key = 0; key < keys; key++) yield counters.encode(counters.values[key] as number)
    },
  ] as const
  return {
    counters,
    apply: (command: unknown, context: ApplyContext) => counters.add(command as Addition, context),
    query: (key: unknown) => counters.values[key as number],
    snapshot: snapshots[seed % 4] ?? snapshots[2],
    ...(hasChecksum(seed) && { checksum: () => counters.values.join() }),
    ...(seed % 4 < 3
      ? { restore: (snapshot: Uint8Array) => counters.restore(snapshot) }
      : {
          restoreFrom: async (chunks: AsyncIterable<Uint8Array>) =>
            counters.restore(await concatChunks(chunks)),
        }),
  }
}

function version2(counters: Counters, seed: number) {
  return {
    version: 2,
    commandVersion: (command: unknown) => ((command as Addition).amount < 0 ? 2 : 1),
    migrate: ({ revision }: ApplyContext) =>
      void (counters.values = counters.values.map((value) => value + (revision % 1000) + 1000)),
    // It differs from that of version 1 except for the initial state, which the initial members compare.
    ...(hasChecksum(seed) && { checksum: () => counters.values.map((value) => 2 * value).join() }),
  }
}

interface Image {
  readonly values: readonly number[]
  readonly records: ReadonlyMap<string, Uint8Array>
}

const imageCodec: Codec<Image> = {
  encode: ({ values, records }) =>
    encodeText(JSON.stringify([values, Array.from(records, ([key, bytes]) => [key, [...bytes]])])),
  decode(bytes) {
    const [values, records] = JSON.parse(decodeText(bytes)) as [number[], [string, number[]][]]
    return { values, records: new Map(records.map(([key, value]) => [key, Uint8Array.from(value)])) }
  },
}

/** @param copiesRecords - whether a snapshot is a copy of the whole database, with the records of the node */
function onDisk(counters: Counters, disk: SimulatedDisk, copiesRecords: boolean) {
  const empty: Image = { values: counters.values, records: new Map() }
  const read = (): Image => (disk.read() as Image | undefined) ?? empty
  const rollback = (): void => void (counters.values = read().values)
  rollback()
  return {
    load: () => read().records,
    begin() {},
    commit(changes: ReadonlyMap<string, Uint8Array | null>): void {
      const records = new Map(read().records)
      for (const [key, value] of changes)
        if (value === null) records.delete(key)
        else records.set(key, new Uint8Array(value))
      disk.write({ values: counters.values, records })
    },
    rollback,
    sync: () => disk.sync(),
    ...(copiesRecords && { snapshot: () => imageCodec.encode(read()) }),
    async restoreFrom(chunks: AsyncIterable<Uint8Array>): Promise<void> {
      // The restore is not atomic: a crash leaves the database without counters.
      disk.write({ ...read(), values: [] })
      const snapshot = await concatChunks(chunks)
      if (!copiesRecords) counters.restore(snapshot)
      disk.write(copiesRecords ? imageCodec.decode(snapshot) : { ...read(), values: counters.values })
      rollback()
    },
  }
}

/** Makes the methods that may be synchronous return promises, which the simulator delays. */
function asynchronous<T extends object>(machine: T): T {
  const result: Record<string, unknown> = { ...(machine as Record<string, unknown>) }
  for (const name of ['apply', 'migrate', 'query', 'checksum', 'load', 'begin', 'commit', 'rollback']) {
    const method = result[name] as ((...args: unknown[]) => unknown) | undefined
    if (method !== undefined)
      result[name] = (...args: unknown[]) => Promise.resolve().then(() => method(...args))
  }
  return result as T
}

async function workload(client: SimulatedClient, hasVersions: boolean): Promise<void> {
  const { random } = client
  const key = random.between(0, keys - 1)
  if (random.between(0, 2) === 0) await client.read(key)
  else {
    // Large commands span several sectors, so their writes can be torn.
    const padding = 'x'.repeat(random.pick([0, 0, 0, 0, 0, 100, 100, 1_200]))
    await client.propose({ key, amount: random.between(hasVersions ? -300 : 1, 1000), padding })
  }
}
