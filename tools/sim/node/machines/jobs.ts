/**
 * The job of the built-in application, and the checks of its attempts, its records and its response to wrong
 * clocks.
 */

import { CommandRejectedError, isTemporary } from '../../../../src/common/api/errors.ts'
import type { AnyStateMachine } from '../../../../src/common/api/state-machine.ts'
import { jsonCodec } from '../../../../src/common/encoding/codecs.ts'
import type { MachineCall } from '../../../../src/machines/api/call.ts'
import { defineMachine, type Machine } from '../../../../src/machines/api/definition.ts'
import { LockLostError } from '../../../../src/machines/api/errors.ts'
import type { JobRun } from '../../../../src/machines/built-in/jobs/attempt.ts'
import type { JobInfo } from '../../../../src/machines/built-in/jobs/info.ts'
import { scheduler, type SchedulerClient } from '../../../../src/machines/built-in/jobs/scheduler.ts'
import type { Step } from '../../../../src/machines/built-in/jobs/table.ts'
import { type VirtualClock, wallEpoch } from '../../common/env/virtual-clock.ts'
import type { CommandLog } from '../command-log.ts'
import { checkLeaseEnded } from './leases.ts'
import type {
  MachineProcess,
  MemberProcess,
  SimulatedMachines,
  SimulatedMember,
} from './simulated-machines.ts'

const slotMs = 700
const otherSlotMs = 1100
const limits = { ttlMs: 1000, timeoutMs: 1500, maxAttempts: 2 }
/** As documented, a job waits for its last slot unless that is further in the future than this. */
const maxAheadMs = 60_000
/** The most by which the scheduler lets a member's estimate differ from the timestamp. */
const maxSkewMs = 5000
/** As documented, a job runs all slots that are at most this late, unless its `missed` is `latest`. */
const maxBacklogMs = 60_000
const runKinds = ['short', 'short', 'short', 'long', 'hung', 'hung', 'cut off'] as const
const monthMs = 30 * 86_400_000
const codec = jsonCodec<MachineCall>()

type JobMachines = {
  slots: Machine<{ record(slot: number): Promise<void>; isStopping(): boolean }>
  jobs: Machine<SchedulerClient>
}

export function jobMachines(): JobMachines {
  return {
    /** The effect of the job. It is in the same log as the scheduler, so that a restore sets both back. */
    slots: defineMachine({
      state: () => ({}),
      commands: { record(_context, _slot: number) {} },
      client: ({ record }, { isStopping }) => ({ record, isStopping }),
    }),
    jobs: scheduler(),
  }
}

type Member = SimulatedMember<JobMachines>

/** What the commands of a cluster show, without the scheduler's state. */
function factsIn(log: CommandLog) {
  const done = new Set<number>()
  const triggers = new Set<number>()
  /** The times from which a member has asked for its schedule to apply, or for the job to continue. */
  const starts: number[] = []
  /** Whether the timestamp has fallen so far that the job may have continued from the present. */
  let hasGoneBack = false
  let latest = -Infinity
  for (const { bytes, timestamp } of log.all) {
    // A migration has no content.
    const [machine, method, ...args] = bytes.length === 0 ? [] : codec.decode(bytes)
    if (machine === 'slots') done.add(args[0] as number)
    if (machine !== 'jobs') continue
    latest = Math.max(latest, timestamp)
    hasGoneBack ||= latest - timestamp > maxAheadMs - 2 * maxSkewMs
    const step = method === 'advance' ? (args[1] as Step) : null
    if (hasGoneBack && step?.slot === null && step.skipped === null) starts.push(step.schedule.after)
    if (method === 'trigger') triggers.add(timestamp)
    if (method === 'register' || method === 'contest') starts.push((args[1] as { after: number }).after)
  }
  return { done, triggers, starts, hasGoneBack }
}

interface Attempt extends Pick<JobRun, 'slot' | 'attempt' | 'token'> {
  readonly clock: VirtualClock
  /**
   * Set by a listener. Reading `signal.aborted` from another process would check the lease on behalf of a
   * paused one.
   */
  isAborted: boolean
}

const attemptsOf = new WeakMap<object, Attempt[]>()

function checkAttempt({ world, clock, cluster }: MachineProcess, { signal, ...run }: JobRun): void {
  const { slot, attempt, token } = run
  const others = attemptsOf.get(cluster()) ?? []
  const { done, triggers, hasGoneBack } = factsIn(cluster())
  world.cover(done.has(slot) ? 'slot repeated' : 'slot run')
  if (attempt > limits.maxAttempts) world.violated('JobAttempts', `the slot ${slot} got attempt ${attempt}`)
  for (const other of others) {
    // A slot may start again from its first attempt only after a large backward step. A trigger may coincide
    // with a slot.
    if (other.slot === slot && other.token <= token && other.attempt >= attempt) {
      if (hasGoneBack) world.exempt('jobs: slots not checked after a large backward step')
      else if (triggers.has(slot)) world.exempt('jobs: slot of an unknown schedule not checked')
      else
        world.violated(
          'JobAttempts',
          `attempt ${attempt} at the slot ${slot} followed attempt ${other.attempt}`,
        )
    }
    if (!other.isAborted && other.token < token)
      checkLeaseEnded(
        world,
        other,
        other.clock,
        limits.ttlMs,
        `the slot ${slot} started while ${other.slot} was running`,
      )
  }
  const current = { ...run, clock, isAborted: signal.aborted }
  signal.addEventListener('abort', () => (current.isAborted = true))
  attemptsOf.set(cluster(), [...others, current])
}

/**
 * Checks, during a run of `slot`, that the slot before it is on record, and that the records of completed
 * slots are true.
 */
function checkRecords({ world, cluster }: MachineProcess, job: JobInfo, slot: number, everyMs: number): void {
  const { done, triggers, starts } = factsIn(cluster())
  const { history, current } = job
  for (const { outcome, from, to, reason } of history)
    if (outcome !== 'completed')
      world.cover(reason === 'schedule-changed' ? 'schedule changed' : `slot ${outcome}`)
    else if (!done.has(from) || !done.has(to))
      world.violated(
        'NoLostSlot',
        `the slots from ${from} to ${to} are recorded as completed, but have not run`,
      )
  const previous = slot - everyMs
  const isRecorded = history.some(({ from, to }) => from <= previous && previous <= to)
  const isFirst = starts.some((time) => previous <= time && time < slot)
  if (isRecorded || isFirst) return
  // A later attempt may run under another schedule than the first.
  if (current?.slot !== slot || current.attempts > 1 || triggers.has(slot) || slot % everyMs !== 0)
    return world.exempt('jobs: slot of an unknown schedule not checked')
  // So may a first attempt, if another member has claimed the slot and returned it without a run.
  if (slot % slotMs === 0 && slot % otherSlotMs === 0)
    return world.exempt('jobs: slot of an unknown schedule not checked')
  world.violated('NoLostSlot', `the slot ${slot} ran, but the slot ${previous} is not on record`)
}

/**
 * Each member keeps cancelling the job and scheduling it again, sometimes with another interval, as during a
 * rollout.
 */
export async function runJob(
  { machines: { jobs, slots }, signal, sleep, random }: Member,
  process: MemberProcess,
): Promise<void> {
  const { world, clock, stall, client } = process
  /**
   * The fault phase has only a few runs, so most of them provoke a timeout, the loss of their lease or a
   * stop.
   */
  const work = async (run: JobRun): Promise<void> => {
    const kind = client !== undefined && random.between(0, 1) === 0 ? 'closing' : random.pick(runKinds)
    if (kind === 'short') return sleep(random.pick([1, 1, 200]))
    if (kind === 'closing') client?.close()
    if (kind === 'cut off') stall(1.2 * limits.ttlMs)
    const until = clock.now() + (kind === 'hung' ? 2000 : 1200)
    const isOver = (): boolean => (kind === 'hung' ? run.signal.aborted : slots.isStopping())
    while (clock.now() < until && !isOver()) await sleep(50)
  }
  const job = async (run: JobRun, everyMs: number): Promise<void> => {
    checkAttempt(process, run)
    if (slots.isStopping()) world.violated('JobAttempts', `a stopping member started the slot ${run.slot}`)
    const check = ([info]: JobInfo[]): void => info && checkRecords(process, info, run.slot, everyMs)
    world.spawn(jobs.list().then(check, ignoreTemporary))
    await work(run)
    if (run.signal.reason instanceof LockLostError && random.between(0, 1) === 0) throw run.signal.reason
    // The result of a run that a timeout or a stop has ended must not count.
    if (run.signal.aborted && !(run.signal.reason instanceof LockLostError)) return
    if (random.between(0, 9) === 0) throw new Error('the job fails')
    await slots.record(run.slot)
    if (slots.isStopping() && !run.signal.aborted) world.cover('run finished during a stop')
  }
  while (!signal.aborted) {
    const everyMs = random.between(0, 5) === 0 ? otherSlotMs : slotMs
    const missed = random.pick(['recent', 'recent', 'latest'] as const)
    const timeoutMs = random.pick([500, limits.timeoutMs])
    const cancel = jobs.schedule('job', { everyMs, missed, ...limits, timeoutMs }, (run) => job(run, everyMs))
    signal.addEventListener('abort', cancel)
    await sleep(random.between(500, 5000))
    const operation = (['pause', 'resume', 'resume', 'resume', 'trigger'] as const)[random.between(0, 14)]
    if (operation !== undefined && !(signal.aborted as boolean))
      world.spawn(
        jobs[operation]('job').catch((error: unknown) => {
          if (!(error instanceof CommandRejectedError && error.reason === 'unknown-job'))
            ignoreTemporary(error)
        }),
      )
    signal.removeEventListener('abort', cancel)
    cancel()
  }
}

function ignoreTemporary(error: unknown): void {
  if (!isTemporary(error)) throw error
}

/**
 * Once the clocks are correct again, the job must continue at the true time. The faults rarely produce a long
 * sequence of wrong clocks, so a new job then sees all clocks go ahead and behind, and be corrected.
 */
export async function checkJobResumes(machine: AnyStateMachine): Promise<void> {
  const { attached, machines } = machine as unknown as SimulatedMachines
  if (attached === null) throw new Error('Cannot check the job on a node that has not started')
  const { world, cluster, fireTimers } = attached
  const { time, clocks } = world
  if (world.config.faults.skew > 0) return world.exempt('clocks: current time and jobs not checked with skew')
  const { jobs, slots } = machines as Member['machines']
  const now = (): number => wallEpoch + time.now
  let previous = { slot: -Infinity, endedAt: -Infinity }
  const isOnTime = (slot: number, maxLateMs = 0): boolean =>
    clocks.isCorrectAt(time.now) && slot - now() < 2 * slotMs && now() - slot < 2 * slotMs + maxLateMs
  // With slow links or disks, a run takes about as long as the interval, and the job may never clear its
  // backlog. A slot may therefore be late if it directly follows the previous one. Two commands separate
  // them, of up to a lease each, because a leader with a small `maxPendingBytes` refuses them while a renewal
  // is in flight.
  const isBacklog = (slot: number): boolean =>
    slot === previous.slot + slotMs && time.now - previous.endedAt < 2 * limits.ttlMs
  const isCurrent = (slot: number): boolean => isOnTime(slot, isBacklog(slot) ? maxBacklogMs : 0)
  let onSlot: ((slot: number) => void) | undefined
  const schedule = (name: string, missed: 'recent' | 'latest', job: (run: JobRun) => unknown) =>
    jobs.schedule(name, { everyMs: slotMs, missed, ...limits }, async (run) => {
      if (missed === 'recent' && isCurrent(run.slot) && !isOnTime(run.slot))
        world.exempt('jobs: late slot of a backlog')
      onSlot?.(run.slot)
      await job(run)
      previous = { slot: run.slot, endedAt: time.now }
    })
  const expectSlot = async (
    matches: (slot: number) => boolean,
    problem: string,
    prepare?: () => Promise<boolean>,
  ) => {
    let hasRun = false
    onSlot = (slot) => (hasRun ||= matches(slot))
    const poll = async (): Promise<boolean> => {
      // The lease of a member that has crashed must expire.
      await fireTimers().catch(ignoreTemporary)
      return (await prepare?.().catch(ignoreTemporary)) === true || world.waitFor(() => hasRun, limits.ttlMs)
    }
    if (!(await world.retry(poll))) world.violated('Liveness', `the job ${problem}`)
  }

  const record = (run: JobRun): Promise<void> => {
    checkAttempt(attached, run)
    return slots.record(run.slot)
  }
  const resume = async (): Promise<boolean> => {
    const [job] = await jobs.list()
    if (job?.isPaused === true) await jobs.resume('job')
    // As documented, a job waits out a backward step of up to a minute.
    const waitMs = (job?.nextSlot ?? 0) - now()
    const isWaiting = waitMs > maxSkewMs && waitMs <= maxAheadMs + otherSlotMs
    if (isWaiting) world.exempt('jobs: waited out a backward step')
    return isWaiting
  }
  let cancel = schedule('job', 'recent', record)
  await expectSlot(isCurrent, 'does not resume after the faults', resume)
  cancel()
  // A job that skips its backlog has no reason to be late, however slow its runs are.
  cancel = schedule('job', 'latest', async (run) => {
    const [[job]] = await Promise.all([jobs.list(), record(run)])
    if (factsIn(cluster()).hasGoneBack) world.exempt('jobs: slots not checked after a large backward step')
    else if (job !== undefined) checkRecords(attached, job, run.slot, slotMs)
  })
  await expectSlot(isOnTime, 'does not reach the true time after the faults', resume)
  cancel()

  const point = 'job followed wrong clocks and their correction'
  if (world.config.faults.clockJump === 0) return
  let lastSlot = -Infinity
  cancel = schedule('new job', 'recent', ({ slot, attempt }) => {
    if (slot <= lastSlot && attempt === 1)
      world.violated('JobAttempts', `the slot ${slot} followed ${lastSlot} after a small backward step`)
    lastSlot = slot
  })
  const step = (offsetMs: number, matches: (slot: number) => boolean, problem: string): Promise<void> => {
    clocks.setAll(offsetMs)
    return expectSlot(matches, problem)
  }
  await expectSlot(isCurrent, 'does not start')
  const steppedAt = now()
  await step(-maxSkewMs, (slot) => slot > steppedAt + slotMs, 'does not wait out a small backward step')
  cancel()
  cancel = schedule('new job', 'recent', () => {})
  await step(monthMs, (slot) => slot > now() + monthMs / 2, 'does not follow clocks that are ahead')
  await step(0, isCurrent, 'does not return to the true time after the clocks were ahead')
  await step(-monthMs, (slot) => slot < wallEpoch, 'does not follow clocks that are behind')
  await step(0, isCurrent, 'does not return to the true time after the clocks were behind')
  cancel()
  cancel = schedule('new job', 'latest', () => {})
  await expectSlot(isOnTime, 'does not reach the true time after the clocks were corrected')
  cancel()
  world.cover(point)
}
