/**
 * Proposes the commands that store initial values, continue migrations and fire timers, on the leader, when they are due. Each decides by the state
 * and the time of its own entry, so it is harmless if it is early, repeated, or from a former leader.
 */

import { ignoreSplit } from '../../common/call-options.ts'
import { OutcomeUnknownError, RefusedError } from '../../common/errors.ts'
import type { ClusterTime } from '../../common/state-machine.ts'
import type { NodeEnvironment } from '../../node/raft-node.ts'
import { fireTimers, type MachineCall, type MachineHandle } from '../api/call.ts'
import type { Instance } from '../replica/instance.ts'
import { clocks, firstDueAt } from '../data/timers.ts'

/** The longest sleep, because the node's estimate of the time can jump ahead. The timestamp does with the wall clocks. */
const maxSleepMs = { elapsed: 60_000, timestamp: 1000 }
const retryMs = 100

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
  /** Removes the leader task and the stop hook. There are none without work, because a leader task takes time in each pass. */
  #remove: (() => void) | null = null
  #wake: (() => void) | null = null
  #isUpdateScheduled = false

  constructor(node: MachineHandle, environment: NodeEnvironment, work: DueWork) {
    this.#node = node
    this.#environment = environment
    this.#work = work
    this.#update()
  }

  /** Reports that the work has changed. The update is deferred, because the node is in the middle of a batch. */
  changed(): void {
    if (this.#isUpdateScheduled) return
    this.#isUpdateScheduled = true
    this.#environment.config.clock.defer(() => this.#update())
  }

  #update(): void {
    this.#isUpdateScheduled = false
    if (this.#work.migration() !== undefined || clocks.some((clock) => this.#firstDueAt(clock) < Infinity)) {
      this.#remove ??= this.#start()
      this.#wake?.()
    } else {
      this.#remove?.()
      this.#remove = null
    }
  }

  #start(): () => void {
    const removeTask = this.#environment.leaderTasks.add(({ signal }) => this.#run(signal), {
      isInternal: true,
    })
    // After a restart of all members, elapsed time continues from the last command. Without one at each stop, a timer on an
    // idle node would never fire if the node is restarted more often. Followers send it too, because the leader may stop last.
    const removeHook = this.#environment.stopHooks.add((signal) =>
      this.#firstDueAt('elapsed') < Infinity ? this.#propose(fireTimers, signal) : undefined,
    )
    return () => {
      removeTask()
      removeHook()
    }
  }

  #firstDueAt(clock: keyof ClusterTime): number {
    return Math.min(
      ...this.#work.timers().map(({ store, retries }) => firstDueAt(store, clock, retries.resumesAt)),
    )
  }

  #propose(call: MachineCall, signal: AbortSignal): Promise<unknown> {
    const options = { signal, priority: 'high', [ignoreSplit]: true } as const
    return this.#node.propose(call, options)
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const now = this.#node.time()
      let sleepMs = maxSleepMs.elapsed
      for (const clock of clocks) {
        const dueAt = this.#firstDueAt(clock)
        if (dueAt < Infinity) sleepMs = Math.min(sleepMs, maxSleepMs[clock], dueAt - now[clock])
      }
      const migration = this.#work.migration()
      try {
        if (sleepMs <= 0) await this.#propose(fireTimers, signal)
        if (migration !== undefined) await this.#propose([migration], signal)
        else if (sleepMs > 0) await this.#sleep(sleepMs, signal)
      } catch (error) {
        if (!(error instanceof RefusedError || error instanceof OutcomeUnknownError)) throw error
        await this.#sleep(retryMs, signal)
      }
    }
  }

  #sleep(ms: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel()
        signal.removeEventListener('abort', wake)
        if (this.#wake === wake) this.#wake = null
        resolve()
      }
      const cancel = this.#environment.config.clock.setTimer(ms, wake)
      signal.addEventListener('abort', wake)
      this.#wake = wake
      if (signal.aborted) wake()
    })
  }
}
