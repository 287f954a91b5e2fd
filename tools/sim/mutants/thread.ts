import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Request, Result } from './worker.ts'

/** Far longer than any run takes, unless a mutant causes an endless loop. */
const runTimeoutMs = 120_000

/** Runs a bundle of `worker.ts`. The thread starts on demand and is kept, so that its code stays optimized. */
export class SimulatorThread {
  readonly #program: string | URL
  readonly #timeoutMs: number
  #worker: Worker | null = null

  constructor(program: string | URL, timeoutMs = runTimeoutMs) {
    this.#program = program
    this.#timeoutMs = timeoutMs
  }

  /** Returns null if the run does not finish in time. An uncaught exception is a failure of the run. */
  async simulate(request: Request): Promise<Result | null> {
    // A run creates many short-lived objects.
    this.#worker ??= new Worker(this.#program, {
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: 192 },
    })
    const signal = AbortSignal.timeout(this.#timeoutMs)
    this.#worker.postMessage(request)
    try {
      const [result] = (await once(this.#worker, 'message', { signal })) as [Result]
      return result
    } catch (error) {
      const hasTimedOut = signal.aborted
      await this.stop()
      if (hasTimedOut) return null
      return { run: request.run, failure: { invariant: 'UncaughtException', message: String(error) } }
    }
  }

  async stop(): Promise<void> {
    await this.#worker?.terminate()
    this.#worker = null
  }
}
