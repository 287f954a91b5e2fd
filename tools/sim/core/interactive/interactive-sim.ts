import type { Micros } from '../../common/env/scheduler.ts'
import type { SimConfig } from '../config.ts'
import { RuleSwitches } from '../env/rules.ts'
import { RecoveryPhase } from '../recovery-phase.ts'
import { checkHistory } from '../simulate.ts'
import { Simulation } from '../simulation.ts'
import { type Invariant, Violation } from '../world.ts'
import { ActionRunner } from './action-runner.ts'
import type { Action, ScheduledAction } from './action.ts'
import { EventReporter } from './event-reporter.ts'
import type { SimEvent } from './events.ts'

/** Plain data that fully determines an interactive run. */
export interface Recording {
  readonly config: SimConfig
  /** Names of faults to suppress, taken from `SimResult.faultNames`. */
  readonly excludedFaults: readonly string[]
  /** The actions to perform, in time order. */
  readonly script: readonly ScheduledAction[]
  /**
   * If true, the recovery phase starts at `config.faultPhaseMs` and ends the run, as in `simulateRawNode`. If
   * false, the run continues indefinitely.
   */
  readonly checkRecovery: boolean
}

/**
 * A simulation that the caller advances and intervenes in. A recording always produces the same events,
 * so to rewind, replay it in a new instance.
 */
export class InteractiveSim {
  readonly #sim: Simulation
  readonly #recording: Recording
  readonly #actions: ActionRunner
  readonly #reporter: EventReporter
  readonly #script: ScheduledAction[]
  /** The position of the next action in the script. */
  #nextAction = 0
  #now: Micros = 0
  #failure: Violation | null = null
  #isFinished = false

  /**
   * @param onEvent - receives events in order as they occur
   * @throws OptionsError if the Raft options in the configuration are invalid
   */
  constructor(recording: Recording, onEvent: (event: SimEvent) => void) {
    this.#recording = recording
    this.#script = [...recording.script].sort((a, b) => a.at - b.at)
    this.#reporter = new EventReporter(
      {
        now: () => this.#sim.scheduler.now,
        tickMicros: recording.config.tickMs * 1000,
        node: (id) => this.#sim.nodes[id - 1],
      },
      onEvent,
    )
    const rules = new RuleSwitches(recording.config)
    this.#sim = new Simulation(recording.config, {
      excludedFaults: new Set(recording.excludedFaults),
      observer: this.#reporter,
      traffic: this.#reporter,
      rules,
    })
    this.#actions = new ActionRunner(this.#sim, rules, this.#reporter)
    this.#guarded(() => {
      this.#sim.start()
    })
    this.#reporter.flush()
  }

  /** The current simulated time. */
  get now(): Micros {
    return this.#now
  }

  /** True after a violation or a completed recovery phase. */
  get isFinished(): boolean {
    return this.#isFinished
  }

  /** The recording, including the actions added by `act`. */
  get recording(): Recording {
    return { ...this.#recording, script: this.#script }
  }

  /** A hash of the trace so far. */
  get hash(): string {
    return this.#sim.recorder.hash
  }

  /** The violation that ended the run, or null. */
  get failure(): { readonly invariant: Invariant; readonly message: string } | null {
    const failure = this.#failure
    return failure === null ? null : { invariant: failure.invariant, message: failure.message }
  }

  /** Runs all events and scripted actions up to and including the time `until`. */
  run(until: Micros): void {
    while (!this.#isFinished) {
      const next = this.#script[this.#nextAction]
      if (next === undefined || next.at > until) break
      this.#runTo(next.at)
      this.#nextAction++
      this.#perform(next.action)
    }
    this.#runTo(until)
  }

  /** Performs an action now and adds it to the script. Returns the reason if it is rejected, or null. */
  act(action: Action): string | null {
    if (this.#isFinished) return 'the run is over'
    this.#script.splice(this.#nextAction++, 0, { at: this.#now, action })
    return this.#perform(action)
  }

  #perform(action: Action): string | null {
    let refused: string | null = null
    this.#guarded(() => {
      refused = this.#actions.perform(action)
    })
    this.#reporter.emit({ type: 'action', action, refused })
    this.#reporter.flush()
    return refused
  }

  #runTo(until: Micros): void {
    if (this.#isFinished || until <= this.#now) return
    const { faultPhaseMs } = this.#recording.config
    const recoveryStart = this.#recording.checkRecovery ? faultPhaseMs * 1000 : Infinity
    this.#guarded(() => {
      const to = Math.min(until, recoveryStart)
      // Flush after each step, so that the events do not depend on how the caller splits the run.
      while (this.#sim.scheduler.runNext(to)) this.#reporter.flush()
      this.#now = to
      if (to < recoveryStart) return
      this.#recover()
      this.#reporter.flush()
    })
  }

  #recover(): void {
    const sim = this.#sim
    new RecoveryPhase(sim).run()
    checkHistory(sim)
    this.#now = sim.scheduler.now
    this.#isFinished = true
  }

  /** Calls `run`, turning a violation into a `failed` event. Other errors propagate. */
  #guarded(run: () => void): void {
    try {
      run()
    } catch (error) {
      if (!(error instanceof Violation)) throw error
      this.#now = this.#sim.scheduler.now
      this.#failure = error
      this.#isFinished = true
      this.#reporter.emit({ type: 'failed', invariant: error.invariant, message: error.message })
    }
  }
}
