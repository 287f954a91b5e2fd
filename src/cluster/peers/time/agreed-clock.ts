/**
 * Determines the agreed time: the wall time on which a majority of the voters' clocks agree. `timekeeper.ts`
 * takes its timestamps from it. This file also logs a large step of that time, and a wrong clock on this
 * node.
 *
 * The members periodically exchange reports (`../health/reports.ts`), which carry their wall times. This file
 * stores every wall clock as an *offset*: its time minus this node's monotonic time. An offset remains valid
 * as time passes, even if this node's wall clock jumps. `own` is the offset of this node's wall clock.
 *
 * Suppose that the clocks of three voters are 0, 20 and 60,000 ms ahead. The first two are a majority within
 * `maxClockErrorMs` of each other. All three then use the clock in the middle, and the third logs a warning.
 */

import { majoritySize } from '../../../core/quorum/majority.ts'
import type { LogIndex, NodeId } from '../../../core/types.ts'
import type { EventQueue } from '../../api/events.ts'
import type { Config } from '../../runtime/config.ts'
import type { Applier } from '../../state/applier.ts'
import type { Reports } from '../health/reports.ts'

type Options = Config<'id' | 'clock' | 'log' | 'storage' | 'electionTimeoutMs' | 'heartbeatIntervalMs'>

interface Parts {
  readonly events: EventQueue
  readonly applier: Pick<Applier, 'index' | 'membership'>
  readonly reports: Pick<Reports, 'provide' | 'onReceived' | 'refresh'>
}

/**
 * The range of a wall clock's offset from this node's monotonic clock. The range is as wide as the round trip
 * that measured the offset.
 */
interface Sample {
  readonly low: number
  readonly high: number
  readonly expiresAt: number
}

/** Whether this node's wall clock is close to the agreed time. `disputed` means that no majority agrees. */
type Condition = 'right' | 'wrong' | 'disputed'

/**
 * The most by which a clock may differ from the agreed time, and thus the most by which wrong clocks can
 * change the agreed time.
 */
export const maxClockErrorMs = 1000
/** A larger change of the agreed time is logged. A minority of wrong clocks cannot cause such a step. */
const largeStepMs = 5000
/** In election timeouts. A sample outlasts a few lost reports, but a silent member stops counting. */
const sampleLifetimeTimeouts = 4

export class AgreedClock {
  readonly #options: Options
  readonly #parts: Parts
  /** The node is replaying its log until it has applied this index. */
  readonly #lastIndexAtStart: LogIndex

  // Collecting samples.
  readonly #samples = new Map<NodeId, Sample>()
  /** When `resetIfBefore` last discarded the samples. Responses to earlier requests are ignored. */
  #resetAt = -Infinity
  /** When `requestAgreement` first and last asked the voters for their clocks. */
  #firstAskedAt: number | null = null
  #lastAskedAt = -Infinity

  // Comparing them.
  /** The inputs of the latest comparison and the time at which it expires. `null` forces a comparison. */
  #compared: { readonly voters: readonly NodeId[]; readonly own: number; readonly until: number } | null =
    null
  /** The latest agreed offset, and the size of the majority at that time. It outlasts its samples. */
  #agreement: { readonly offset: number; readonly quorum: number } | null = null
  /** How far this node's wall clock is ahead of the agreed time, or `null` if the samples disagree now. */
  #ownErrorMs: number | null = null
  #condition: Condition = 'right'

  // Logging.
  #loggedCondition: Condition = 'right'
  #hasLoggedStep = false

  constructor(options: Options, parts: Parts) {
    const { clock, electionTimeoutMs } = options
    const { reports } = parts
    this.#options = options
    this.#parts = parts
    this.#lastIndexAtStart = options.storage.lastIndex()
    reports.provide('wallTime', () => clock.wallTime())
    reports.provide('clockOffsetMs', () => {
      this.#compareIfOutdated(clock.now(), clock.wallTime())
      return this.#ownErrorMs
    })
    reports.onReceived((peer, { wallTime }, sentAt) => {
      // Only a response has a known round trip. A peer's request may have been in transit for any time.
      if (sentAt === null || sentAt < this.#resetAt) return
      const now = clock.now()
      const expiresAt = now + sampleLifetimeTimeouts * electionTimeoutMs
      // A wall time is rounded down to a millisecond.
      this.#samples.set(peer, { low: wallTime - now, high: wallTime + 1 - sentAt, expiresAt })
      this.#compared = null
      this.#compareIfOutdated(now, clock.wallTime())
    })
  }

  /**
   * Whether a leader can stop waiting for the agreed time: there has been an agreement, or the voters were
   * asked for their clocks long ago.
   */
  get isReady(): boolean {
    if (this.now() !== null) return true
    const { clock, electionTimeoutMs } = this.#options
    // A request that was sent to a voter before the voter started can take two election timeouts to fail, so
    // the leader waits for three, which leaves one for the next request. If the clocks are disputed, a quorum
    // has already responded, and one is enough.
    const timeouts = this.#condition === 'disputed' ? 1 : 3
    return this.#firstAskedAt !== null && clock.now() - this.#firstAskedAt >= timeouts * electionTimeoutMs
  }

  /**
   * Asks the voters for their clocks unless {@link AgreedClock.isReady}, at most once per heartbeat interval.
   */
  requestAgreement(): void {
    if (this.isReady) return
    const { clock, heartbeatIntervalMs } = this.#options
    const now = clock.now()
    this.#firstAskedAt ??= now
    if (now - this.#lastAskedAt < heartbeatIntervalMs) return
    this.#lastAskedAt = now
    this.#parts.reports.refresh()
  }

  /**
   * Returns the agreed time in milliseconds since the epoch, which continues from the latest agreement by
   * monotonic time. Returns `null` if there has been no agreement since the start or the last reset.
   * The agreement is a cache, which this method brings up to date first.
   */
  now(): number | null {
    const now = this.#options.clock.now()
    const wallTime = this.#options.clock.wallTime()
    this.#compareIfOutdated(now, wallTime)
    if (this.#agreement === null) return null
    return this.#ownErrorMs === 0 ? wallTime : now + this.#agreement.offset
  }

  /**
   * Discards all samples, as at a start, if the agreed time is too far before the last command's `timestamp`.
   *
   * The samples are relative to the monotonic clock, which stops while a host is suspended. Suppose that a
   * member resumes after an hour, and is elected before its next exchange. The member would consider its own
   * wall clock wrong, and set the time back by an hour, so that scheduled jobs would run again. Only new
   * samples can show that the time has gone back.
   */
  resetIfBefore(timestamp: number): void {
    const now = this.now()
    if (now === null || timestamp - now <= maxClockErrorMs) return
    this.#resetAt = this.#options.clock.now()
    this.#samples.clear()
    this.#agreement = null
    this.#compared = null
    this.#firstAskedAt = null
  }

  /**
   * Compares the clocks only if an input has changed or a heartbeat interval has passed, because this runs
   * for each batch of proposals.
   */
  #compareIfOutdated(now: number, wallTime: number): void {
    const { voters } = this.#parts.applier.membership.confState
    const own = wallTime - now
    const last = this.#compared
    // A change of `own` by up to 2 ms is ignored, because the wall time is rounded to a millisecond.
    if (last !== null && now < last.until && voters === last.voters && Math.abs(own - last.own) <= 2) return
    this.#compared = { voters, own, until: now + this.#options.heartbeatIntervalMs }
    this.#compare(voters, own, now)
  }

  /** Updates the agreement, and then the condition of this node's clock, whose offset is `own`. */
  #compare(voters: readonly NodeId[], own: number, now: number): void {
    for (const [peer, { expiresAt }] of this.#samples) if (expiresAt < now) this.#samples.delete(peer)
    const samples = voters.flatMap((voter) =>
      voter === this.#options.id ? { low: own, high: own } : (this.#samples.get(voter) ?? []),
    )
    const quorum = majoritySize(voters.length)

    // A cluster often starts with one voter, and a restarted node passes through that configuration while it
    // replays its log. If that voter's clock is wrong, the voter's agreement with itself must not count for
    // the larger cluster. The replay may end at any moment, so this result is not cached.
    const isReplaying = quorum === 1 && this.#parts.applier.index < this.#lastIndexAtStart
    if (isReplaying) this.#compared = null
    const offset = isReplaying ? null : findAgreement(samples, quorum, own)
    const previous = this.#agreement

    if (offset === null) {
      // The previous agreement remains in effect, unless the quorum has grown since.
      if (previous !== null && previous.quorum < quorum) this.#agreement = null
      this.#ownErrorMs = null
      // Missing and slow responses also prevent an agreement, but say nothing about the clocks.
      const isDisputed = samples.length >= quorum && samples.some((sample) => isFarFrom(sample, own))
      if (isDisputed) this.#setCondition('disputed')
      return
    }

    if (previous !== null) this.#logStep(now + previous.offset, now + offset)
    this.#agreement = { offset, quorum }
    this.#ownErrorMs = Math.round(own - offset)
    // A wrong clock counts as right again only within half the limit. Otherwise a clock near the limit would
    // be logged repeatedly.
    const limit = this.#condition === 'wrong' ? maxClockErrorMs / 2 : maxClockErrorMs
    this.#setCondition(Math.abs(this.#ownErrorMs) > limit ? 'wrong' : 'right')
  }

  /**
   * Logs a step if the last command's `timestamp` is far in the future. The clocks were then set back before
   * this process started, so that `#compare` could not see the step.
   */
  logStepSince(timestamp: number): void {
    const now = this.now()
    // A timestamp far in the past is no step: the cluster may have been idle.
    if (now !== null && now < timestamp && !this.#hasLoggedStep) this.#logStep(timestamp, now)
  }

  #logStep(from: number, to: number): void {
    const stepMs = Math.round(to - from)
    if (Math.abs(stepMs) <= largeStepMs) return
    this.#hasLoggedStep = true
    const step = `${stepMs > 0 ? 'forward' : 'back'} from ${new Date(from).toJSON()} to ${new Date(to).toJSON()}`
    // The monotonic clock stops while a host is suspended, which looks like a forward step of all other
    // clocks.
    const otherCause = stepMs > 0 ? ', or this host was suspended' : ''
    const message = `the clocks of a majority of the voters have stepped ${step}${otherCause}; timestamps and jobs follow the majority`
    this.#options.log('warn', message, { stepMs })
  }

  #setCondition(condition: Condition): void {
    if (condition !== this.#loggedCondition && this.#logCondition(condition))
      this.#loggedCondition = condition
    if (condition === this.#condition) return
    this.#condition = condition
    this.#parts.events.enqueue('clockChanged', { agrees: condition === 'right', offsetMs: this.#ownErrorMs })
  }

  /** Returns false if the message was suppressed as a repetition. */
  #logCondition(condition: Condition): boolean {
    const { log } = this.#options
    const offsetMs = this.#ownErrorMs
    const fields = { clockOffsetMs: offsetMs }
    if (condition === 'right')
      return log('info', 'the clock of this host agrees with the voters again', fields)
    const problem =
      offsetMs === null
        ? `no majority of the voters' clocks agrees within ${maxClockErrorMs} ms; timestamps advance by monotonic time`
        : `the clock of this host is ${Math.abs(offsetMs)} ms ${offsetMs > 0 ? 'ahead of' : 'behind'} a majority of the voters, and is ignored`
    return log('warn', problem, fields)
  }
}

/** Returns whether the sampled clock certainly differs from `offset` by more than the limit. */
function isFarFrom({ low, high }: Omit<Sample, 'expiresAt'>, offset: number): boolean {
  return Math.max(low - offset, offset - high) > maxClockErrorMs
}

/**
 * Returns an offset that is within `maxClockErrorMs` of a quorum of the samples, or `null` if there is none.
 * A quorum includes a correct clock unless most clocks are wrong, so the result is also within that distance
 * of the true time.
 */
function findAgreement(
  samples: readonly Omit<Sample, 'expiresAt'>[],
  quorum: number,
  own: number,
): number | null {
  if (samples.length < quorum) return null
  // A quorum of the clocks is at or after `from`, and a quorum is at or before `to`, so the true time is
  // between the two. This node's clock is preferred within that range, because this clock is read without a
  // network delay.
  const from = samples.map(({ low }) => low).sort((a, b) => b - a)[quorum - 1] as number
  const to = samples.map(({ high }) => high).sort((a, b) => a - b)[quorum - 1] as number
  const offset = Math.min(Math.max(own, from), to)
  const close = samples.filter(({ low, high }) => Math.max(offset - low, high - offset) <= maxClockErrorMs)
  return close.length >= quorum ? offset : null
}
