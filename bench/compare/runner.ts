/** Runs worker processes one at a time in short alternating turns, so that background noise affects them equally. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import {
  type Hello,
  parseAllocation,
  parseHello,
  parseTurn,
  type Turn,
  validateLoaded,
  WorkerError,
  type Workload,
} from './protocol.ts'

interface Command {
  readonly program: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

/** One configuration of a library, with the commands that start its workers. */
export interface Variant {
  readonly name: string
  readonly throughput: Command
  readonly allocation: Command
}

/** Durations are in milliseconds of CPU time. */
export interface Schedule {
  readonly turns: number
  readonly turnMs: number
  /** Warm-up after a worker starts. */
  readonly initialWarmUpMs: number
  /** Warm-up for each workload, because V8 recompiles when different code paths become hot. */
  readonly warmUpMs: number
}

/** The samples of one variant under one workload. */
export interface Measurement extends Hello {
  readonly name: string
  readonly workload: Workload
  readonly turns: Turn[]
  readonly bytesPerEntry: number
}

const defaultWorkload: Workload = { nodes: 3, inFlight: 64, payloadBytes: 100, compactEvery: 10_000 }
const responseTimeoutMs = 300_000

/** Yields, for each number of proposals in flight, the measurements of every variant with three and five nodes. */
export async function* measureVariants(
  variants: readonly Variant[],
  inFlightLevels: readonly number[],
  schedule: Schedule,
): AsyncGenerator<Measurement[]> {
  const workers: Worker[] = []
  const start = async (name: string, command: Command): Promise<{ worker: Worker; hello: Hello }> => {
    const worker = new Worker(name, command)
    workers.push(worker)
    const hello = await worker.receive(parseHello)
    await worker.load(defaultWorkload, schedule.initialWarmUpMs)
    return { worker, hello }
  }

  try {
    // Each cluster size has its own worker, so that the sizes can alternate too.
    const cases = []
    for (const { name, throughput, allocation } of variants) {
      const { worker: allocationWorker } = await start(name, allocation)
      for (const nodes of [3, 5])
        cases.push({ name, nodes, allocationWorker, ...(await start(name, throughput)) })
    }

    for (const inFlight of inFlightLevels) {
      const runs: { worker: Worker; measurement: Measurement }[] = []
      for (const { name, nodes, allocationWorker, worker, hello } of cases) {
        const workload = { ...defaultWorkload, nodes, inFlight }
        await allocationWorker.load(workload, schedule.warmUpMs)
        const bytesPerEntry = await allocationWorker.measureAllocation()
        await worker.load(workload, schedule.warmUpMs)
        runs.push({ worker, measurement: { name, ...hello, workload, turns: [], bytesPerEntry } })
      }
      for (let turn = 0; turn < schedule.turns; turn++) {
        // Rotate which worker goes first.
        const first = turn % runs.length
        for (const { worker, measurement } of [...runs.slice(first), ...runs.slice(0, first)])
          measurement.turns.push(await worker.run(schedule.turnMs))
      }
      yield runs.map(({ measurement }) => measurement)
    }
  } finally {
    for (const worker of workers) worker.close()
  }
}

/** A child process that implements protocol.ts. */
class Worker {
  readonly #name: string
  readonly #child: ChildProcessWithoutNullStreams
  readonly #lines: AsyncIterator<string>
  readonly #closed: Promise<unknown>
  #stderr = ''
  #workload = defaultWorkload
  #applied = 0

  constructor(name: string, { program, args, env }: Command) {
    this.#name = name
    this.#child = spawn(program, args, { env: { ...process.env, ...env } })
    this.#closed = new Promise((resolve) => {
      this.#child.once('close', resolve)
    })
    // receive() reports a dead worker when its stdout ends.
    this.#child.stdin.on('error', () => {})
    this.#child.on('error', (error) => {
      this.#stderr += error.message
    })
    this.#child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-4000)
    })
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]()
  }

  /** Creates a new cluster and warms it up. */
  async load(workload: Workload, warmUpMs: number): Promise<void> {
    const { nodes, inFlight, payloadBytes, compactEvery } = workload
    this.#child.stdin.write(`load ${nodes} ${inFlight} ${payloadBytes} ${compactEvery}\n`)
    await this.receive((line) => validateLoaded(line, nodes))
    this.#workload = workload
    this.#applied = 0
    await this.run(warmUpMs)
  }

  async run(cpuMs: number): Promise<Turn> {
    this.#child.stdin.write(`run ${cpuMs}\n`)
    const turn = await this.receive((line) => parseTurn(line, this.#applied, this.#workload))
    this.#applied += turn.entries
    return turn
  }

  /** Returns the bytes allocated per entry, sampled over at least two full batches. */
  async measureAllocation(): Promise<number> {
    this.#child.stdin.write(`allocation ${Math.max(1024, 2 * this.#workload.inFlight)}\n`)
    const { bytesPerEntry } = await this.receive((line) => parseAllocation(line, this.#workload))
    return Math.round(bytesPerEntry)
  }

  /** Reads and parses the next response. Errors are prefixed with the variant's name. */
  async receive<Response>(parse: (line: string) => Response): Promise<Response> {
    const timeout = setTimeout(() => {
      this.#stderr += `no response within ${responseTimeoutMs / 1000} s`
      this.close()
    }, responseTimeoutMs)
    try {
      const next = await this.#lines.next()
      if (next.done !== true) return parse(next.value)
      await this.#closed
      throw new WorkerError(`worker exited unexpectedly\n${this.#stderr}`.trim())
    } catch (error) {
      if (!(error instanceof WorkerError)) throw error
      throw new WorkerError(`${this.#name}: ${error.message}`, { cause: error })
    } finally {
      clearTimeout(timeout)
    }
  }

  close(): void {
    this.#child.stdin.end()
    this.#child.kill()
  }
}
