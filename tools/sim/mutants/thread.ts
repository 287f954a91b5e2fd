import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Failure, Request } from './worker.ts'

/** Far longer than any run takes, unless a mutant causes an endless loop. */
const runTimeoutMs = 120_000

/**
 * Runs a bundle of `worker.ts`. The thread starts on demand and is kept, so that its code stays optimized.
 */
export class SimulatorThread {
  readonly #program: string
  #worker: Worker | null = null

  constructor(program: string) {
    this.#program = program
  }

  /** Returns null if the run passes. */
  async simulate(request: Request): Promise<Failure | null> {
    // A run creates many short-lived objects.
    this.#worker ??= new Worker(this.#program, {
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: 192 },
    })
    const signal = AbortSignal.timeout(runTimeoutMs)
    this.#worker.postMessage(request)
    try {
      const [failure] = (await once(this.#worker, 'message', { signal })) as [Failure | null]
      return failure
    } catch (error) {
      const invariant = signal.aborted ? 'Timeout' : 'UncaughtException'
      await this.stop()
      return { invariant, message: String(error) }
    }
  }

  async stop(): Promise<void> {
    await this.#worker?.terminate()
    this.#worker = null
  }
}
