/** Entry point of `npm run kv -- soak`: tracks memory and WAL size under a steady load. */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { createProgram, integerArg } from '../../../examples/arguments.ts'
import { median, sum } from '../../../bench/statistics.ts'
import { dataDirectory } from '../../../examples/kv/cli/local-node.ts'
import {
  basePortOption,
  electionOption,
  heartbeatOption,
  positiveNumberArg,
  type TimingOptions,
} from '../../../examples/kv/cli/options.ts'
import { runProgram } from '../../../examples/kv/cli/program.ts'
import { NodeClient } from '../../../examples/kv/client.ts'
import { Kv } from '../kv.ts'

interface Options extends TimingOptions {
  readonly minutes: number
  /** Writes per second. */
  readonly rate: number
  readonly connections: number
  readonly port: number
}

interface Sample {
  readonly puts: number
  /** The maximum over all nodes. */
  readonly memoryMiB: number
  readonly walMiB: number
}

const MiB = 2 ** 20
const samplesPerRun = 60
const keys = 10_000
const body = 'x'.repeat(100)
const retryDelayMs = 20
/** In shorter runs, the heap is still growing to its working size when the baseline is taken. */
const minMemoryMinutes = 10
/** The entries between two snapshots fit in one segment of 64 MiB. One more is partly compacted, and one is preallocated. */
const maxWalMiB = 3 * 64

/** Writes 100-byte values at a fixed rate until `stop` is called. */
class Load {
  /** The latencies of the successful writes. */
  readonly microseconds = createHistogram()
  failed = 0
  readonly #clients: readonly NodeClient[]
  #isStopped = false
  #nextKey = 0
  #nextSendAt = performance.now()

  constructor({ addresses }: Kv, { rate, connections }: Options) {
    this.#clients = addresses.map((address) => new NodeClient(address))
    for (let i = 0; i < connections; i++)
      void this.#write(this.#clients[i % addresses.length] as NodeClient, rate)
  }

  stop(): void {
    this.#isStopped = true
    for (const client of this.#clients) client.close()
  }

  async #write(client: NodeClient, rate: number): Promise<void> {
    while (!this.#isStopped) {
      // After a stall, catch up on at most one second of missed writes.
      this.#nextSendAt = Math.max(this.#nextSendAt + 1000 / rate, performance.now() - 1000)
      const waitMs = this.#nextSendAt - performance.now()
      if (waitMs > 0) await sleep(waitMs, null, { ref: false })
      const sentAt = performance.now()
      const path = `/kv/load-${this.#nextKey++ % keys}`
      const response = await client.request({ method: 'PUT', path, body }, 30_000).catch(() => null)
      if (response !== null && response.status < 300)
        this.microseconds.record(Math.ceil(1000 * (performance.now() - sentAt)))
      else {
        this.failed++
        await sleep(retryDelayMs)
      }
    }
  }
}

/** Prints each sample and then the checks. Returns whether all checks passed. */
async function soak(cluster: Kv, options: Options): Promise<boolean> {
  const { signal, unexpectedExits } = cluster
  const start = performance.now()
  const elapsedMinutes = (): number => (performance.now() - start) / 60_000
  const intervalMs = Math.max((options.minutes * 60_000) / samplesPerRun, 1000)
  const load = new Load(cluster, options)
  const samples: Sample[] = []
  // An interrupted interval is discarded, because it could look like a stall.
  while (
    elapsedMinutes() < options.minutes &&
    (await sleep(intervalMs, true, { signal }).catch(() => false))
  ) {
    const { count: puts } = load.microseconds
    const p99 = (load.microseconds.percentile(99) / 1000).toFixed(1)
    load.microseconds.reset()
    const memoryMiB = Math.max(...(await cluster.statuses()).map((status) => status?.memoryBytes ?? 0)) / MiB
    const walMiB = Math.max(...cluster.ids.map((id) => walBytes(cluster, id))) / MiB
    samples.push({ puts, memoryMiB, walMiB })
    console.log(
      `${elapsedMinutes().toFixed(1)} min: ${puts} puts, p99 ${p99} ms, memory ${memoryMiB.toFixed(1)} MiB, WAL ${walMiB.toFixed(1)} MiB`,
    )
  }
  load.stop()
  if (samples.length === 0) signal.throwIfAborted()

  const checks: [description: string, hasPassed: boolean][] = [
    [`no put fails (${load.failed} failed)`, load.failed === 0],
    ['every sample has acknowledged puts', samples.every(({ puts }) => puts > 0)],
    [`the WAL stays within ${maxWalMiB} MiB`, samples.every(({ walMiB }) => walMiB <= maxWalMiB)],
    ...unexpectedExits.map((message): [string, boolean] => [message, false]),
  ]
  const growth = 100 * (medianMemory(samples, 0.8, 1) / medianMemory(samples, 0.2, 0.4) - 1)
  const memory = `memory grows by at most 5% (${growth.toFixed(1)}%)`
  if (elapsedMinutes() >= minMemoryMinutes) checks.push([memory, growth <= 5])
  else console.log(`SKIP: ${memory}; needs a run of ${minMemoryMinutes} minutes`)
  for (const [description, hasPassed] of checks) console.log(`${hasPassed ? 'PASS' : 'FAIL'}: ${description}`)
  return checks.every(([, hasPassed]) => hasPassed)
}

/** Returns the total size of a node's log segments, without the snapshots. */
function walBytes({ options }: Kv, id: number): number {
  const directory = join(dataDirectory(options.directory, id), 'raft')
  const segments = readdirSync(directory).filter((name) => name.endsWith('.wal'))
  // Compaction may delete a segment between the listing and the stat call.
  return sum(segments.map((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0))
}

/** Returns the median memory between two fractions of the run. */
function medianMemory(samples: readonly Sample[], from: number, to: number): number {
  const range = samples.slice(Math.floor(samples.length * from), Math.ceil(samples.length * to))
  return median(range.map(({ memoryMiB }) => memoryMiB))
}

await runProgram(
  createProgram('kv soak')
    .description('Start a KV cluster, and check that memory and WAL size stay bounded under a steady load.')
    .option('--minutes <number>', 'duration', positiveNumberArg, 30)
    .option('--rate <count>', 'writes per second', integerArg(1), 1000)
    .option('--connections <count>', 'concurrent requests', integerArg(1, 4096), 256)
    .addOption(basePortOption(8600))
    .addOption(heartbeatOption)
    .addOption(electionOption)
    .action((options: Options) => {
      const cluster = new Kv({ ...options, nodes: 3 })
      return cluster.run(() => soak(cluster, options))
    }),
)
