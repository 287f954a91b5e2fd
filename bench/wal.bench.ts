/**
 * Compares durable appends to WalStorage with a preallocated raw file, lmdb, classic-level and better-sqlite3.
 * Each turn produces one sample per store. Within a turn, the stores alternate every few batches because disk
 * latency drifts. Also measures the time to open a log, and a SharedWal with interleaved logs.
 */

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { SharedWal, WalStorage } from 'quorate/wal'
import { installPackages } from './install.ts'
import { atLeast, type Benchmark } from './report.ts'
import { median, roundTo, spread } from './statistics.ts'
import {
  createBatch,
  type WriteMode,
  entriesPerBatch,
  entryBytes,
  openRawFile,
  openLevel,
  openLmdb,
  openSqlite,
  openWal,
  type Store,
} from './wal-stores.ts'

type WalResult = AppendResult | NotRunResult | OpenResult | SharedResult

/** Sequential durable appends to one store. */
interface AppendResult {
  readonly bench: 'wal'
  readonly kind: 'append'
  readonly store: string
  readonly mode: WriteMode
  readonly entriesPerBatch: number
  readonly entryBytes: number
  /** Median over the turns. */
  readonly batchesPerSecond: number
  /** Speedup of WalStorage over this store: the median of the per-turn ratios. */
  readonly ratio: number
  /** Spread of the ratio or, for WalStorage itself, of the rate. */
  readonly spreadPercent: number
}

/** A store that could not be installed or opened. */
interface NotRunResult {
  readonly bench: 'wal'
  readonly kind: 'not run'
  readonly store: string
  readonly mode: WriteMode
  readonly reason: string
}

/** Time to open an existing log. */
interface OpenResult {
  readonly bench: 'wal'
  readonly kind: 'open'
  readonly entries: number
  readonly megabytes: number
  readonly milliseconds: number
  readonly spreadPercent: number
}

/** Many logs that each write one entry at a time, followed by a restart. */
interface SharedResult {
  readonly bench: 'wal'
  readonly kind: 'shared'
  readonly logs: number
  readonly entriesPerLog: number
  readonly writesPerSecond: number
  readonly openMilliseconds: number
  /** Time to read all entries after opening. */
  readonly readMilliseconds: number
}

const turns = 9
/** JIT compilation of the write path takes a few thousand batches. */
const warmUpTurns = 30
const batchesPerTurn = 100
/** Consecutive writes to one store keep its code and data in the CPU caches. */
const consecutiveBatches = 20

const minSpeedups: Readonly<Record<string, number>> = { 'raw file': 0.7, lmdb: 2 }

export const walBenchmark: Benchmark<WalResult> = {
  run,
  rows(result) {
    if (result.kind === 'open') {
      const { entries, megabytes, milliseconds, spreadPercent } = result
      return [{ entries, MB: megabytes, 'ms to open': milliseconds, '± %': spreadPercent }]
    }
    if (result.kind === 'shared')
      return [
        {
          logs: result.logs,
          entries: result.logs * result.entriesPerLog,
          'writes/s': result.writesPerSecond,
          'ms to open': result.openMilliseconds,
          'ms to read': result.readMilliseconds,
        },
      ]
    const { mode, store } = result
    if (result.kind === 'not run') return [{ mode, store, 'not run': result.reason }]
    return [
      {
        mode,
        store,
        'batches/s': result.batchesPerSecond,
        'quorate speedup': result.ratio,
        '± %': result.spreadPercent,
      },
    ]
  },
  targets(result) {
    if (result.kind !== 'append') return []
    const min = minSpeedups[result.store]
    return min === undefined
      ? []
      : [atLeast(`${result.mode} speedup over ${result.store}`, result.ratio, min)]
  },
}

async function run(report: (result: WalResult) => void): Promise<void> {
  const folder = fs.mkdtempSync(join(process.env['QUORATE_BENCH_DIR'] ?? tmpdir(), 'quorate-wal-'))
  try {
    for (const mode of ['synchronous', 'asynchronous'] as const)
      await benchAppend(join(folder, mode), mode, report)
    report(await benchOpen(join(folder, 'open')))
    report(await benchShared(join(folder, 'shared')))
  } finally {
    fs.rmSync(folder, { recursive: true })
  }
}

async function benchAppend(
  folder: string,
  mode: WriteMode,
  report: (result: WalResult) => void,
): Promise<void> {
  fs.mkdirSync(folder)
  const stores: Store[] = [openWal(join(folder, 'wal'), mode), openRawFile(join(folder, 'raw'), mode)]
  for (const factory of thirdPartyStores(folder, mode)) {
    try {
      stores.push(await factory.open())
    } catch (error) {
      const [reason = ''] = (error instanceof Error ? error.message : String(error)).split('\n')
      report({ bench: 'wal', kind: 'not run', store: factory.name, mode, reason })
    }
  }
  const writers = stores.map((store) => new Writer(store))
  for (let turn = -warmUpTurns; turn < turns; turn++) {
    const rates = await runTurn(writers)
    if (turn >= 0) for (const [index, rate] of rates.entries()) writers[index]?.rates.push(rate)
  }
  for (const store of stores) await store.close()
  const [baseline] = writers
  for (const { name, rates } of writers) {
    const ratios = rates.map((rate, turn) => (baseline?.rates[turn] ?? Number.NaN) / rate)
    report({
      bench: 'wal',
      kind: 'append',
      store: name,
      mode,
      entriesPerBatch,
      entryBytes,
      batchesPerSecond: Math.round(median(rates)),
      ratio: roundTo(median(ratios), 2),
      spreadPercent: Math.round(spread(name === baseline?.name ? rates : ratios) * 100),
    })
  }
}

interface StoreFactory {
  readonly name: string
  open(): Store | Promise<Store>
}

/** Returns the third-party stores that support the write mode. */
function thirdPartyStores(folder: string, mode: WriteMode): readonly StoreFactory[] {
  const path = (name: string): string => join(folder, name)
  const packages = (): Promise<string> =>
    installPackages('wal', 'bench/wal-peers', (line) => {
      console.error(`  ${line}`)
    })
  const sqlite = { name: 'better-sqlite3', open: async () => openSqlite(await packages(), path('sqlite')) }
  const level = { name: 'classic-level', open: async () => openLevel(await packages(), path('level')) }
  return [{ name: 'lmdb', open: () => openLmdb(path('lmdb'), mode) }, mode === 'synchronous' ? sqlite : level]
}

/** Appends consecutive batches to a store. */
class Writer {
  readonly name: string
  readonly rates: number[] = []
  readonly #store: Store
  #nextIndex = 1

  constructor(store: Store) {
    this.name = store.name
    this.#store = store
  }

  /** Writes one batch and returns the elapsed milliseconds. */
  async write(): Promise<number> {
    const write = this.#store.batch(this.#nextIndex)
    const start = performance.now()
    const written = write()
    if (written !== undefined) await written
    const time = performance.now() - start
    this.#nextIndex += entriesPerBatch
    return time
  }
}

/** Runs one turn and returns each writer's batches per second, derived from its median batch latency. */
async function runTurn(writers: readonly Writer[]): Promise<number[]> {
  const times = writers.map((): number[] => [])
  for (let written = 0; written < batchesPerTurn; written += consecutiveBatches)
    for (const [index, writer] of writers.entries())
      for (let i = 0; i < consecutiveBatches; i++) times[index]?.push(await writer.write())
  return times.map((latencies) => 1000 / median(latencies))
}

async function benchOpen(directory: string): Promise<OpenResult> {
  const entries = 1_000_000
  const options = { directory, cluster: 'bench', node: 1 }
  const storage = WalStorage.openSync(options)
  // Sync rarely to speed up the setup.
  for (let first = 1; first <= entries; first += entriesPerBatch)
    storage.append({ ...createBatch(first), mustSync: first % 10_000 === 1 })
  await storage.close()
  const times: number[] = []
  for (let i = 0; i < 5; i++) {
    const start = performance.now()
    const opened = WalStorage.openSync(options)
    times.push(performance.now() - start)
    if (opened.lastIndex() !== entries)
      throw new Error(`Expected ${entries} entries, got ${opened.lastIndex()}`)
    await opened.close()
  }
  return {
    bench: 'wal',
    kind: 'open',
    entries,
    megabytes: Math.round(directorySize(directory) / 1e6),
    milliseconds: Math.round(median(times)),
    spreadPercent: Math.round(spread(times) * 100),
  }
}

async function benchShared(directory: string): Promise<SharedResult> {
  const [logs, entriesPerLog] = [1000, 1000]
  const options = { directory, cluster: 'bench', node: 1 }
  const data = new Uint8Array(entryBytes).fill(1)
  let wal = await SharedWal.open(options)
  const names = Array.from({ length: logs }, (_, i) => `group-${i}`)
  const started = performance.now()
  await Promise.all(
    names.map(async (name) => {
      const log = wal.log(name)
      for (let index = 1; index <= entriesPerLog; index++) {
        const entries = [{ type: 'EntryNormal', term: 1, index, data }] as const
        const hardState = { term: 1, vote: 1, commit: index - 1 }
        await log.write({ hardState, entries, snapshot: null, mustSync: true })
      }
    }),
  )
  await wal.close()
  const written = performance.now()
  wal = await SharedWal.open(options)
  const opened = performance.now()
  for (const name of names) {
    const { length } = wal.log(name).entries(1, entriesPerLog + 1, Infinity)
    if (length !== entriesPerLog)
      throw new Error(`Expected ${entriesPerLog} entries in ${name}, got ${length}`)
  }
  const read = performance.now()
  await wal.close()
  return {
    bench: 'wal',
    kind: 'shared',
    logs,
    entriesPerLog,
    writesPerSecond: Math.round((1000 * logs * entriesPerLog) / (written - started)),
    openMilliseconds: Math.round(opened - written),
    readMilliseconds: Math.round(read - opened),
  }
}

function directorySize(directory: string): number {
  return fs.readdirSync(directory).reduce((sum, name) => sum + fs.statSync(join(directory, name)).size, 0)
}
