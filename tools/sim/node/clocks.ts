/** Makes wall clocks wrong, and checks the time of commands against the true time. */

import { maxClockErrorMs } from '../../../src/cluster/peers/time/agreed-clock.ts'
import type { ApplyContext } from '../../../src/common/api/state-machine.ts'
import type { Clock } from '../../../src/common/time/clock.ts'
import type { ConfState, EntryId, LogIndex, Term } from '../../../src/core/types.ts'
import type { FaultInjector } from '../common/env/faults.ts'
import type { Rng } from '../common/env/rng.ts'
import { type VirtualClock, type VirtualTime, wallEpoch } from '../common/env/virtual-clock.ts'
import type { Exemption } from '../common/exemptions.ts'
import type { Config, FaultKind } from './config.ts'

/** The services of the run that owns this object. */
interface World {
  readonly config: Config
  readonly time: VirtualTime
  readonly rng: Rng
  readonly faults: FaultInjector<FaultKind>
  cover(point: string): void
  exempt(name: Exemption): void
  note(message: string): void
  violated(invariant: 'Timestamps' | 'ElapsedTime', message: string): never
}

interface Computer {
  readonly number: number
  readonly process: { readonly clock: VirtualClock } | null
}

/** What the completed calls have revealed about the elapsed time of one cluster. */
interface Progress {
  /** No command may be further ahead of the fastest monotonic clock than an earlier one was. */
  maxLead: number
  /** The latest completed command of each term. */
  readonly latest: Map<Term, { readonly elapsed: number; readonly endedAt: number }>
}

/**
 * The speed of a clock that is 500 ppm slow, which is the most that NTP corrects. Leases must tolerate it.
 */
export const leaseSafeSpeed = 0.9995

/** Times are rounded to milliseconds. */
const slackMs = 2
const maxSkewMs = 2_000
const yearMs = 365 * 86_400_000

export class Clocks {
  readonly #world: World
  /** The wrong wall clocks by computer. They stay wrong across restarts. */
  readonly #offsets = new Map<number, number>()
  /** A clock counts as wrong even after its correction, because peers keep its reading for a while. */
  readonly #everWrong = new Set<number>()
  readonly #progress = new WeakMap<object, Progress>()
  /** The total duration of the slowdowns so far, and the end of the last one that leases do not tolerate. */
  #slow = { totalMs: 0, until: -Infinity }
  #smallestQuorum = Infinity
  #hasUncheckedStart = false
  #faultsEndedAt = Infinity
  /** When the first command after the faults was applied. */
  #resumedAt = Infinity
  #all: readonly Computer[] = []

  constructor(world: World) {
    this.#world = world
  }

  /**
   * Whether a command that is proposed at `time` must have a current timestamp. Skewed clocks need not ever
   * agree.
   */
  isCorrectAt(time: number): boolean {
    const { faults, node } = this.#world.config
    // The voters replace an agreement on a wrong time only once a quorum of them is in contact again.
    const since = this.#everWrong.size > 0 ? this.#resumedAt : this.#faultsEndedAt
    return faults.skew === 0 && time > since + 4 * node.electionTimeoutMs
  }

  /** Whether no leader can hold a lease that a slow clock has extended. */
  get areLeasesSafe(): boolean {
    return this.#world.time.now > this.#slow.until + 2 * this.#world.config.node.electionTimeoutMs
  }

  slowDown(
    { number, clock }: { readonly number: number; readonly clock: VirtualClock },
    factor: number,
    ms: number,
  ): void {
    const { totalMs, until } = this.#slow
    const end = factor < leaseSafeSpeed ? this.#world.time.now + ms : -Infinity
    this.#slow = { totalMs: totalMs + ms, until: Math.max(until, end) }
    this.#everWrong.add(number)
    clock.slowDown(factor, ms)
  }

  offsetOf(computer: number): number {
    const { faults, rng } = this.#world
    const skewMs = faults.rate('skew') > 0 ? rng.fork('skew', computer).between(-maxSkewMs, maxSkewMs) : 0
    return skewMs + (this.#offsets.get(computer) ?? 0)
  }

  /**
   * Sets or corrects clocks. In half of the runs only one is ever wrong, and in the others any number may
   * agree on a wrong time.
   */
  jump(picked: Computer, all: readonly Computer[], rng: Rng): void {
    let computers: readonly Computer[] = rng.below(2) === 0 ? [picked] : rng.pick([all, rng.subset(all)])
    if (this.#world.rng.fork('one wrong clock').below(2) === 0) {
      const [number = picked.number] = this.#everWrong
      computers = all.filter((computer) => computer.number === number)
    }
    const offsetMs = rng.between(-100, 100) * rng.pick([0, 1, 30, 3_000, yearMs / 10])
    for (const computer of computers) {
      this.#world.note(`the wall clock of node ${computer.number} is now off by ${offsetMs} ms`)
      this.#everWrong.add(computer.number)
      this.#set(computer, offsetMs)
    }
  }

  endFaults(all: readonly Computer[]): void {
    this.#all = all
    this.setAll(0)
  }

  /** Sets or corrects all clocks after the fault phase. */
  setAll(offsetMs: number): void {
    if (offsetMs !== 0) this.#world.note(`all wall clocks are set off by ${offsetMs} ms, and later corrected`)
    for (const computer of this.#all) {
      if (offsetMs !== 0) this.#everWrong.add(computer.number)
      this.#set(computer, offsetMs)
    }
    this.#faultsEndedAt = offsetMs === 0 ? this.#world.time.now : Infinity
    this.#resumedAt = Infinity
  }

  configured({ voters }: ConfState): void {
    if (voters.length > 0) this.#smallestQuorum = Math.min(this.#smallestQuorum, (voters.length >> 1) + 1)
  }

  /** Checks the timestamp of a new command against that of the previous one, if there is one. */
  stamped(index: LogIndex, timestamp: number, previous: number | undefined): void {
    const world = this.#world
    const { now } = world.time
    if (now > this.#faultsEndedAt) this.#resumedAt = Math.min(this.#resumedAt, now)
    if (previous === undefined) {
      // As documented, a leader that has no earlier command and no agreement has to trust its own clock.
      this.#hasUncheckedStart ||= this.#everWrong.size > 0 && timestamp - wallEpoch > now
    } else if (previous - timestamp > 2 * this.#errorMs(now)) {
      if (this.#isMajorityCorrect)
        world.violated(
          'Timestamps',
          `the timestamp decreased by ${previous - timestamp} ms at index ${index}`,
        )
      world.exempt('clocks: timestamp not checked without a correct majority')
      world.cover('timestamp followed the clocks backward')
    }
  }

  /** Checks the time of a command whose call has just completed. `log` identifies its cluster. */
  check(
    log: object,
    { index, term, timestamp, elapsed }: ApplyContext & EntryId,
    startedAt: number,
    endedAt: number,
  ): void {
    const world = this.#world
    const drift = world.config.faults.skew / 100
    const fail = (invariant: 'Timestamps' | 'ElapsedTime', problem: string): never =>
      world.violated(
        invariant,
        `the command at index ${index}, proposed from ${startedAt} to ${endedAt} ms, ${problem}`,
      )

    const time = timestamp - wallEpoch
    if (this.#isMajorityCorrect) {
      if (time > endedAt + this.#errorMs(endedAt)) fail('Timestamps', `has the timestamp ${time} ms`)
      if (this.#offsets.size > 0) world.cover('timestamp checked despite a wrong clock')
    } else {
      world.exempt('clocks: timestamp not checked without a correct majority')
      if (Math.abs(time) > yearMs / 10) world.cover('timestamp followed a majority of wrong clocks')
    }
    // Until then, there may be no agreement, and the timestamp may continue from an old command.
    if (this.isCorrectAt(startedAt)) {
      if (time < startedAt - slackMs || time > endedAt + slackMs)
        fail('Timestamps', `has the timestamp ${time} ms`)
      world.cover('timestamp is current after the faults')
    } else if (drift > 0) world.exempt('clocks: current time and jobs not checked with skew')

    const progress = this.#progress.get(log) ?? { maxLead: Infinity, latest: new Map() as Progress['latest'] }
    this.#progress.set(log, progress)
    const excessMs = elapsed - (1 + drift) * endedAt - progress.maxLead
    if (excessMs > slackMs) fail('ElapsedTime', `is ${excessMs} ms later than real time allows`)
    progress.maxLead = Math.min(progress.maxLead, elapsed - (1 + drift) * startedAt)
    const latest = progress.latest.get(term)
    if (latest !== undefined && startedAt >= latest.endedAt) {
      const lostMs = (1 - drift) * (startedAt - latest.endedAt) - (elapsed - latest.elapsed)
      if (lostMs > slackMs + (1 + drift) * this.#slow.totalMs)
        fail('ElapsedTime', `has lost ${lostMs} ms since an earlier command of its term`)
      if (lostMs > slackMs) world.exempt('clocks: elapsed time lost during a slowdown')
    }
    progress.latest.set(term, { elapsed, endedAt })
  }

  get #isMajorityCorrect(): boolean {
    return this.#everWrong.size < this.#smallestQuorum && !this.#hasUncheckedStart
  }

  /** Returns the most by which the time of a correct majority can differ from the true time `now`. */
  #errorMs(now: number): number {
    const drift = this.#world.config.faults.skew / 100
    const wrongMs = this.#everWrong.size > 0 ? maxClockErrorMs : 0
    return slackMs + wrongMs + (drift > 0 ? maxSkewMs + 2 * drift * now : 0)
  }

  #set({ number, process }: Computer, offsetMs: number): void {
    if (offsetMs === 0) this.#offsets.delete(number)
    else this.#offsets.set(number, offsetMs)
    if (process !== null) process.clock.wallOffsetMs = this.offsetOf(number)
  }
}

/**
 * Returns a correct clock for a recovery, whose pause is moved into the past so that no other fault can
 * interrupt it.
 */
export function offlineClock({ time }: World): Clock {
  return {
    now: () => time.now,
    wallTime: () => wallEpoch + Math.floor(time.now) - 20,
    setTimer(_, callback) {
      // A clock must not call back before `setTimer` has returned.
      queueMicrotask(callback)
      return () => {}
    },
    defer: (callback) => callback(),
  }
}
