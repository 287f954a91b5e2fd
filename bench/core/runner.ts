/**
 * Runs worker processes one at a time in short alternating turns, so that background noise affects them
 * equally.
 */

import { type Command, type Hello, parseHello, turnOrder, Worker } from '../worker.ts'
import { parseTurn, type Turn, validateLoaded, type Workload } from './protocol.ts'

/** One configuration of a library, with the command that starts its worker. */
export interface Variant {
  readonly name: string
  readonly command: Command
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
}

const defaultWorkload: Workload = { nodes: 3, inFlight: 64, payloadBytes: 100, compactEvery: 10_000 }

/** Yields, for each number of proposals in flight, the measurements of every variant. */
export async function* measureVariants(
  variants: readonly Variant[],
  inFlightLevels: readonly number[],
  schedule: Schedule,
): AsyncGenerator<Measurement[]> {
  const workers: ClusterWorker[] = []
  try {
    const cases = []
    for (const { name, command } of variants) {
      const worker = new ClusterWorker(name, command)
      workers.push(worker)
      cases.push({ name, worker, hello: await worker.receive(parseHello) })
      await worker.load(defaultWorkload, schedule.initialWarmUpMs)
    }

    for (const inFlight of inFlightLevels) {
      const workload = { ...defaultWorkload, inFlight }
      const runs: { worker: ClusterWorker; measurement: Measurement }[] = []
      for (const { name, worker, hello } of cases) {
        await worker.load(workload, schedule.warmUpMs)
        runs.push({ worker, measurement: { name, ...hello, workload, turns: [] } })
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
}
