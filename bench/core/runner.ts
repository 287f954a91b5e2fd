/** Runs worker processes one at a time in short alternating turns, so that background noise affects them equally. */

import { type Command, type Hello, parseHello, turnOrder, Worker } from '../worker.ts'
import { parseAllocation, parseTurn, type Turn, validateLoaded, type Workload } from './protocol.ts'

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

/** Yields, for each number of proposals in flight, the measurements of every variant with three and five nodes. */
export async function* measureVariants(
  variants: readonly Variant[],
  inFlightLevels: readonly number[],
  schedule: Schedule,
): AsyncGenerator<Measurement[]> {
  const workers: ClusterWorker[] = []
  const start = async (name: string, command: Command): Promise<{ worker: ClusterWorker; hello: Hello }> => {
    const worker = new ClusterWorker(name, command)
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
      const runs: { worker: ClusterWorker; measurement: Measurement }[] = []
      for (const { name, nodes, allocationWorker, worker, hello } of cases) {
        const workload = { ...defaultWorkload, nodes, inFlight }
        await allocationWorker.load(workload, schedule.warmUpMs)
        const bytesPerEntry = await allocationWorker.measureAllocation()
        await worker.load(workload, schedule.warmUpMs)
        runs.push({ worker, measurement: { name, ...hello, workload, turns: [], bytesPerEntry } })
      }
      for (let turn = 0; turn < schedule.turns; turn++)
        for (const { worker, measurement } of turnOrder(runs, turn))
          measurement.turns.push(await worker.run(schedule.turnMs))
      yield runs.map(({ measurement }) => measurement)
    }
  } finally {
    await Promise.all(workers.map((worker) => worker.kill()))
  }
}

/** A worker that implements protocol.ts. */
class ClusterWorker extends Worker {
  #workload = defaultWorkload
  #applied = 0

  /** Creates a new cluster and warms it up. */
  async load(workload: Workload, warmUpMs: number): Promise<void> {
    const { nodes, inFlight, payloadBytes, compactEvery } = workload
    await this.request(`load ${nodes} ${inFlight} ${payloadBytes} ${compactEvery}`, (line) =>
      validateLoaded(line, nodes),
    )
    this.#workload = workload
    this.#applied = 0
    await this.run(warmUpMs)
  }

  async run(cpuMs: number): Promise<Turn> {
    const turn = await this.request(`run ${cpuMs}`, (line) => parseTurn(line, this.#applied, this.#workload))
    this.#applied += turn.entries
    return turn
  }

  /** Returns the bytes allocated per entry, sampled over at least two full batches. */
  async measureAllocation(): Promise<number> {
    const entries = Math.max(1024, 2 * this.#workload.inFlight)
    const { bytesPerEntry } = await this.request(`allocation ${entries}`, (line) =>
      parseAllocation(line, this.#workload),
    )
    return Math.round(bytesPerEntry)
  }
}
