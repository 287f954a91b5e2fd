/**
 * Proposes the commands that store initial values, continue migrations and fire timers, on the leader, when
 * they are due. Each decides by the state and the time of its own entry, so it is harmless if it is early,
 * repeated, or from a former leader.
 */

import { settlesWithin } from '../../common/async.ts'
import { timeSliceMs } from '../../common/clock.ts'
import { OutcomeUnknownError, RefusedError } from '../../common/errors.ts'
import { Pipeline } from '../../common/pipeline.ts'
import type { ClusterTime } from '../../common/state-machine.ts'
import type { NodeEnvironment } from '../../node/raft-node.ts'
import { fireTimers, type MachineCall, type MachineHandle } from '../api/call.ts'
import { clocks, firstDueAt } from '../data/timers.ts'
import type { Instance } from '../replica/instance.ts'

/**
 * The longest sleep, because the node's estimate of the time can jump ahead. The timestamp does with the wall
 * clocks.
 */
const maxSleepMs = { elapsed: 60_000, timestamp: 1000 }
const retryMs = 100
const maxStepsInFlight = 16
const slowStepMs = 500

/** The applied state, as far as it concerns the task. */
export interface DueWork {
  /** Returns the machines whose timers this release can fire now. */
  timers(): readonly Instance[]
  /** Returns the name of a machine whose data lacks initial values, or is behind the version in effect. */
  migration(): string | undefined
}

export class LeaderWork {
  readonly #node: MachineHandle
  readonly #environment: NodeEnvironment
  readonly #work: DueWork
  /**
   * Removes the leader tasks and the stop hook. There are none without work, because a leader task takes time
   * in each pass.
   */
  #remove: (() => void) | null = null
  /** Each function ends a sleep. */
  readonly #sleepers = new Set<() => void>()
  #isUpdateScheduled = false

  constructor(node: MachineHandle, environment: NodeEnvironment, work: DueWork) {
    this.#node = node
    this.#environment = environment
    this.#work = work
    this.#update()
  }

  /**
   * Reports that the work has changed. The update is deferred, because the node is in the middle of a batch.
   */
  changed(): void {
    if (this.#isUpdateScheduled) return
    this.#isUpdateScheduled = true
    this.#environment.config.clock.defer(() => this.#update())
  }

  #update(): void {
    this.#isUpdateScheduled = false
    if (this.#work.migration() !== undefined || clocks.some((clock) => this.#firstDueAt(clock) < Infinity)) {
      this.#remove ??= this.#start()
      for (const wake of this.#sleepers) wake()
    } else {
      this.#remove?.()
      this.#remove = null
    }
  }

  #start(): () => void {
    // With one task for both, a migration would wait a round trip for each timer of another machine.
    const stopTimers = this.#repeat((signal) => this.#fireTimers(signal))
    const stopMigrations = this.#repeat((signal) => this.#migrate(signal))

    // After a restart of all members, elapsed time continues from the last command. Without one at each stop,
    // a timer on an idle node would never fire if the node is restarted more often. Followers send it too,
    // because the leader may stop last.
    const removeHook = this.#environment.stopHooks.add((signal) =>
      this.#firstDueAt('elapsed') < Infinity ? this.#propose(fireTimers, signal) : undefined,
    )
    return () => {
      stopTimers()
      stopMigrations()
      removeHook()
    }
  }

  #firstDueAt(clock: keyof ClusterTime): number {
    return Math.min(
      ...this.#work.timers().map(({ store, retries }) => firstDueAt(store, clock, retries.resumesAt)),
    )
  }

  #propose(call: MachineCall, signal: AbortSignal): Promise<{ readonly result: unknown }> {
    return this.#node.propose(call, { signal, priority: 'high' }, { ignoresSplit: true })
  }

  /** Repeats `action` while this node leads. Returns a function that ends that. */
  #repeat(action: (signal: AbortSignal) => Promise<unknown>): () => void {
    const run = async (signal: AbortSignal): Promise<void> => {
      while (!signal.aborted)
        try {
          await action(signal)
        } catch (error) {
          if (!(error instanceof RefusedError || error instanceof OutcomeUnknownError)) throw error
          await this.#sleep(retryMs, signal)
        }
    }
    return this.#environment.leaderTasks.add(({ signal }) => run(signal), { isInternal: true })
  }

  /** Fires the timers that are due, or waits for the next one. */
  #fireTimers(signal: AbortSignal): Promise<unknown> {
    const now = this.#node.time()
    let sleepMs = maxSleepMs.elapsed
    for (const clock of clocks) {
      const dueAt = this.#firstDueAt(clock)
      if (dueAt < Infinity) sleepMs = Math.min(sleepMs, maxSleepMs[clock], dueAt - now[clock])
    }
    return sleepMs > 0 ? this.#sleep(sleepMs, signal) : this.#propose(fireTimers, signal)
  }

  /**
   * Runs a migration, or waits for one. Its steps overlap, because commands wait until it has ended. They are
   * evaluated in order on the draft, where one that follows a failure or the last step finds nothing to do.
   */
  async #migrate(signal: AbortSignal): Promise<void> {
    const name = this.#work.migration()
    if (name === undefined) return this.#sleep(maxSleepMs.elapsed, signal)

    const { clock } = this.#environment.config
    const pipeline = new Pipeline(clock, maxStepsInFlight, slowStepMs)
    const latest: { outcome: unknown } = { outcome: 'staged' }
    while (latest.outcome === 'staged') {
      const step = this.#propose([name], signal).then(({ result }) => (latest.outcome = result))
      await pipeline.add(step)
      // A step takes a time slice. The pause leaves as much for the commands of the other machines.
      await settlesWithin(clock, 2 * timeSliceMs, step)
    }
    await pipeline.drain()
  }

  #sleep(ms: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel()
        signal.removeEventListener('abort', wake)
        this.#sleepers.delete(wake)
        resolve()
      }
      const cancel = this.#environment.config.clock.setTimer(ms, wake)
      signal.addEventListener('abort', wake)
      this.#sleepers.add(wake)
      if (signal.aborted) wake()
    })
  }
}
