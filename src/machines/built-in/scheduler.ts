/**
 * Runs jobs on a schedule. The state has the last completed slot of each job, and a lock for it. Every member that has
 * the job waits for the next slot and tries to take the lock. The one that succeeds runs the job, and then records the slot.
 *
 * Slots are computed by the members and not by commands, because the time zone data of two members may differ.
 */

import { OptionsError, UsageError } from '../../core/errors.ts'
import type { ClientContext, MachineClient } from '../client.ts'
import { type CommandContext, defineMachine, type Machine, type QueryContext } from '../definition.ts'
import { type Table, table } from '../table.ts'
import { acquire, type HeldLock, type Lock } from './lease.ts'
import {
  createLockTable,
  expireLease,
  type LockCommands,
  lockCommands,
  type LockTable,
} from './lock-table.ts'
import { checkOptions, leaseTime, positiveInteger } from './schemas.ts'
import { checkOnRead, isTemporary, retry, sleep } from './waiting.ts'

/** A source of slots. A `Cron` of the croner package is one. */
export interface Calendar {
  /** Returns the first slot that is later than `after`, or `null` if there is none. */
  nextRun(after: Date): Date | null
}

/** When a job runs. Pass either `everyMs` or `cron`. */
export interface ScheduleOptions {
  /** The slots are the multiples of this many milliseconds since the epoch, so 3,600,000 is each full hour in UTC. */
  readonly everyMs?: number | undefined
  /** For example, `new Cron('0 9 * * MON', { timezone: 'Europe/Paris' })`. */
  readonly cron?: Calendar | undefined
  /**
   * Which slots to run when several are due, after an outage or a slow run: each one in order, or only the latest.
   * @defaultValue 'all'
   */
  readonly missed?: 'all' | 'latest' | undefined
  /**
   * The time after which another member takes over a run whose member has died. See {@link LockOptions.ttlMs}.
   * @defaultValue 10,000
   */
  readonly ttlMs?: number | undefined
}

/** The argument of a job. */
export interface JobRun {
  /** The scheduled time, in milliseconds since the epoch. A repeated run has the same one, so use it as an idempotency key. */
  readonly slot: number
  /** A fencing token, which is higher once another member has taken over the job. */
  readonly token: number
  /** Aborted before another member can take over, and when the job is cancelled or the node stops. The slot then runs again. */
  readonly signal: AbortSignal
}

/** A scheduler as `node.machines` exposes it. */
export interface SchedulerClient {
  /**
   * Runs `job` for each slot, at least once, on one of the members that have scheduled this name. The first slot is the one
   * after the name was first scheduled. Slots run in order and one at a time. A run that throws is logged and repeated, after
   * a delay that grows from one second to one minute, and later slots wait for it.
   * @returns a function that cancels the job on this member
   * @throws OptionsError if the schedule is invalid
   * @throws UsageError if this member has already scheduled the name, and has not cancelled it
   */
  schedule(name: string, options: ScheduleOptions, job: (run: JobRun) => unknown): () => void
}

interface State extends LockTable {
  readonly progress: Table<Progress>
}

/** The time up to which all slots of a job are done, and then the later times from which it was rewound, in ascending order. */
type Progress = readonly [doneUntil: number, ...rewoundFrom: number[]]

interface Handlers extends LockCommands {
  readonly register: (context: CommandContext<State, string>, name: string) => Progress
  readonly complete: (context: CommandContext<State, string>, name: string, slot: number) => Progress
  readonly progress: (
    context: QueryContext<State>,
    name: string,
  ) => { progress: Progress | undefined; isTaken: boolean }
}

/**
 * Returns a machine that runs jobs on a schedule, each slot on one member, by the cluster's time.
 *
 * @example
 * ```ts
 * import { scheduler } from 'quorate/machines'
 * import { openNode } from 'quorate/node'
 *
 * const node = await openNode({ name: 'app-0', directory: 'data/jobs', machines: { jobs: scheduler() } })
 * node.machines.jobs.schedule('report', { everyMs: 60_000 }, ({ slot }) => console.log(new Date(slot)))
 * await node.stop()
 * ```
 * @experimental
 */
export function scheduler(): Machine<SchedulerClient> {
  return defineMachine({
    kind: 'scheduler',
    state: (): State => ({ ...createLockTable(), progress: table() }),
    eventKey: (id: string) => id,
    commands: {
      ...lockCommands,
      register({ state, timestamp }, name: string) {
        const progress = state.progress.get(name)
        if (needsStart(progress, timestamp))
          state.progress.set(name, [timestamp, ...(progress ?? []).slice(0, maxRewinds)])
        return state.progress.get(name) as Progress
      },
      // A former holder may also record its slot. It started only after all earlier slots were done.
      complete({ state }, name: string, slot: number) {
        const progress = state.progress.get(name) ?? [slot]
        const doneUntil = Math.max(slot, progress[0])
        state.progress.set(name, [doneUntil, ...progress.filter((time) => time > doneUntil)])
        return state.progress.get(name) as Progress
      },
    },
    queries: {
      progress: ({ state }, name: string) => ({
        progress: state.progress.get(name),
        isTaken: state.counts.has(name),
      }),
    },
    onTimer: expireLease,
    client(machine, context): SchedulerClient {
      const jobs = new Map<string, Job>()
      return {
        schedule(name, options, run) {
          const job = new Job(machine, context, name, options, run)
          if (jobs.has(name))
            throw new UsageError(
              'ERR_INVALID_ARGUMENT',
              `Cannot schedule the job ${JSON.stringify(name)} twice on one member`,
              'Choose another name, or call the function that the first `schedule` returned',
              name,
            )
          jobs.set(name, job)
          return job.start(() => jobs.delete(name))
        },
      }
    },
  })
}

/**
 * Returns whether a job must start from the present, because it is new or the clocks were set back. It would otherwise not
 * run until the date that wrong clocks have shown.
 */
function needsStart(progress: Progress | undefined, timestamp: number): boolean {
  return progress === undefined || progress[0] > timestamp + maxSkewMs
}

/**
 * A job waits out a backward step of up to this size, and repeats no slot. Such steps are normal: a member starts a slot by
 * its own estimate of the time, a new leader has another clock, and NTP corrects clocks.
 */
const maxSkewMs = 5000
/** The number of earlier positions that a job keeps. Forgetting one can only repeat slots. */
const maxRewinds = 16
/** The longest sleep, because the cluster's timestamp jumps with the wall clocks. */
const pollMs = 1000
const maxRetryDelayMs = 60_000

/** One job on one member. */
class Job {
  readonly #machine: MachineClient<Handlers, string>
  readonly #context: ClientContext
  readonly #name: string
  readonly #options: ScheduleOptions
  readonly #run: (run: JobRun) => unknown
  readonly #controller = new AbortController()
  #failures = 0

  constructor(
    machine: MachineClient<Handlers, string>,
    context: ClientContext,
    name: string,
    options: ScheduleOptions,
    run: (run: JobRun) => unknown,
  ) {
    if (typeof name !== 'string' || typeof run !== 'function')
      throw new UsageError(
        'ERR_INVALID_ARGUMENT',
        'Cannot schedule a job without a name and a function',
        '',
        name,
      )
    checkOptions(options, {
      everyMs: positiveInteger,
      cron: [
        "an object with a method nextRun(), such as `new Cron('0 9 * * *')` of the croner package",
        (value) => typeof (value as Calendar | null)?.nextRun === 'function',
      ],
      missed: ['"all" or "latest"', (value) => value === 'all' || value === 'latest'],
      ttlMs: leaseTime,
    })
    if ((options.everyMs === undefined) === (options.cron === undefined))
      throw new OptionsError('everyMs', 'set if and only if `cron` is omitted', options.everyMs)
    this.#machine = machine
    this.#context = context
    this.#name = name
    this.#options = { ...options }
    this.#run = run
  }

  start(onCancel: () => void): () => void {
    const cancel = (): void => this.#controller.abort()
    this.#controller.signal.addEventListener('abort', onCancel)
    void this.#loop().finally(this.#context.onStop(cancel))
    return cancel
  }

  async #loop(): Promise<void> {
    const context = this.#context
    const { signal } = this.#controller
    const isCancelled = (): boolean => signal.aborted
    while (!isCancelled())
      try {
        await this.#waitForSlot()
        const lock = await this.#tryLock()
        try {
          if (lock !== null) await this.#runDueSlots(lock)
        } finally {
          await lock?.release().catch(() => {})
        }
      } catch (err) {
        if (isCancelled()) return
        const problem = err instanceof Error ? err.message : String(err)
        context.log('error', `the job ${this.#name} failed and will be repeated: ${problem}`, { err })
        await sleep(context, Math.min(1000 * 2 ** this.#failures++, maxRetryDelayMs), signal)
      }
  }

  /** Waits until a slot is due and nobody is running it. It reads only this member's state, so waiting writes nothing. */
  async #waitForSlot(): Promise<void> {
    const context = this.#context
    const { signal } = this.#controller
    const machine = this.#machine.with({ signal, consistency: 'local', priority: 'high' })
    for (;;) {
      const stored = await retry(context, signal, () => machine.progress(this.#name))
      const now = (): number => context.time().timestamp
      const progress = needsStart(stored.progress, now())
        ? await retry(context, signal, () => machine.register(this.#name))
        : (stored.progress as Progress)
      if (progress[0] < (stored.progress ?? progress)[0])
        context.log('warn', `the time was set back; the job ${this.#name} continues from the present`)
      const slot = this.#nextSlot(progress, now())
      if (slot <= now() && !stored.isTaken) return
      // `register` has no effect until the leader has also seen the clocks go back.
      if (slot <= now() || needsStart(progress, now())) await sleep(context, pollMs, signal)
      while (slot > now() && !needsStart(progress, now()) && !signal.aborted)
        await sleep(context, Math.min(slot - now(), pollMs), signal)
    }
  }

  async #tryLock(): Promise<HeldLock | null> {
    const { signal } = this.#controller
    const { ttlMs = 10_000 } = this.#options
    try {
      return await acquire(this.#machine, this.#context, this.#name, {
        ttlMs,
        wait: false,
        priority: 'high',
        signal,
      })
    } catch (error) {
      if (!isTemporary(error)) throw error
      await sleep(this.#context, pollMs, signal)
      return null
    }
  }

  async #runDueSlots(lock: Lock): Promise<void> {
    const context = this.#context
    const run = new AbortController()
    const { signal } = run
    const sources = [lock.signal, this.#controller.signal]
    const abort = (): void => run.abort(sources.find((source) => source.aborted)?.reason)
    for (const source of sources) source.addEventListener('abort', abort)
    checkOnRead(signal, () => lock.signal.aborted)
    try {
      if (sources.some((source) => source.aborted)) return
      const machine = this.#machine.with({ signal, consistency: 'local', priority: 'high' })
      // This member has applied its own claim, and therefore every slot that earlier holders have recorded.
      let progress = (await retry(context, signal, () => machine.progress(this.#name))).progress as Progress
      for (let slot = this.#dueSlot(progress); slot !== null; slot = this.#dueSlot(progress)) {
        signal.throwIfAborted()
        await this.#run({ slot, token: lock.token, signal })
        // After an abort, `retry` records nothing. The job may have returned early, without having done its work.
        progress = await retry(context, signal, () => machine.complete(this.#name, slot))
        this.#failures = 0
      }
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      for (const source of sources) source.removeEventListener('abort', abort)
    }
  }

  #dueSlot(progress: Progress): number | null {
    const now = this.#context.time().timestamp
    let slot = this.#nextSlot(progress, now)
    if (slot > now) return null
    if (this.#options.missed !== 'latest') return slot
    // A binary search, because a long outage may have left millions of slots. There is none after `end` up to now.
    for (let end = now; slot < end;) {
      const middle = Math.floor((slot + end) / 2)
      const next = this.#slotAfter(middle)
      if (next <= now) slot = next
      else end = middle
    }
    return slot
  }

  /**
   * Returns the first slot that is not done. If the time has jumped past a position from which the job was rewound, it was
   * the backward step that was wrong, and the job returns to that position. Otherwise, clocks that were a month behind for a
   * few seconds would make it repeat the slots of that month.
   */
  #nextSlot([doneUntil, ...rewoundFrom]: Progress, now: number): number {
    const slot = this.#slotAfter(doneUntil)
    const reached = rewoundFrom.findLast((time) => time <= now)
    return reached !== undefined && reached > slot + maxSkewMs ? this.#slotAfter(reached) : slot
  }

  /** Returns `Infinity` if there is no later slot. */
  #slotAfter(time: number): number {
    const { everyMs, cron } = this.#options
    if (everyMs !== undefined) return (Math.floor(time / everyMs) + 1) * everyMs
    const slot = cron?.nextRun(new Date(time))?.getTime() ?? Infinity
    if (slot > time) return slot
    throw new RangeError(`cron.nextRun() returned ${slot}, which is not later than its argument, ${time}`)
  }
}
