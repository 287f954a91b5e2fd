/** The job of the built-in application, and the checks that it loses no slot and follows the cluster's time. */

import { type JobRun, scheduler, type SchedulerClient } from '../../../machines/built-in/scheduler.ts'
import { isTemporary } from '../../../machines/built-in/waiting.ts'
import type { MachineCall } from '../../../machines/call.ts'
import type { MachineClient } from '../../../machines/client.ts'
import { defineMachine, type Machine } from '../../../machines/definition.ts'
import { jsonCodec } from '../../../node/api/codecs.ts'
import type { AnyStateMachine } from '../../../node/api/state-machine.ts'
import { wallEpoch } from '../../env/virtual-clock.ts'
import type { CommandLog } from '../command-log.ts'
import type { MachineProcess, SimulatedMachines, SimulatedMember } from './simulated-machines.ts'

const slotMs = 700
const schedule = { everyMs: slotMs, ttlMs: 1000 }
/** As documented, a job waits out a backward step of up to this size. */
const maxSkewMs = 5000
const monthMs = 30 * 86_400_000
const codec = /* @__PURE__ */ jsonCodec<MachineCall>()

type JobMachines = {
  slots: Machine<MachineClient<{ record(context: never, slot: number): void }>>
  jobs: Machine<SchedulerClient>
}

export function jobMachines(): JobMachines {
  return {
    /** The effect of the job. It is in the same log as the scheduler, so that a restore sets both back. */
    slots: defineMachine({ state: () => ({}), commands: { record(_context, _slot: number) {} } }),
    jobs: scheduler(),
  }
}

type Member = SimulatedMember<JobMachines>

/** Returns the slots that have completed, and the times from which the job has started: at first, and after backward steps. */
function progressIn(log: CommandLog): { done: ReadonlySet<number>; starts: readonly number[] } {
  const done = new Set<number>()
  const starts: number[] = []
  for (const { bytes, timestamp } of log.all) {
    // A migration has no content.
    const [machine, method, slot] = bytes.length === 0 ? [] : codec.decode(bytes)
    if (machine === 'slots') done.add(slot as number)
    else if (machine === 'jobs' && method === 'register')
      if (starts.length === 0 || Math.max(...starts, ...done) > timestamp + maxSkewMs) starts.push(timestamp)
  }
  return { done, starts }
}

function checkOrder({ world, cluster }: MachineProcess, slot: number): void {
  const { done, starts } = progressIn(cluster())
  if (done.has(slot)) world.cover('slot repeated')
  if (!done.has(slot - slotMs) && !starts.some((time) => slot - slotMs <= time && time < slot))
    world.violated('NoLostSlot', `the slot ${slot} ran before the slot ${slot - slotMs}`)
}

export async function runJob(
  { machines, signal, sleep, random }: Member,
  process: MachineProcess,
): Promise<void> {
  const job = async (run: JobRun): Promise<void> => {
    checkOrder(process, run.slot)
    await sleep(random.pick([1, 1, 200, 1200]))
    // A job may end early without an error once it is aborted.
    if (run.signal.aborted) return
    if (random.between(0, 9) === 0) throw new Error('the job fails')
    await machines.slots.record(run.slot)
  }
  while (!signal.aborted) {
    const cancel = machines.jobs.schedule('job', schedule, job)
    signal.addEventListener('abort', cancel)
    await sleep(random.between(500, 5000))
    signal.removeEventListener('abort', cancel)
    cancel()
  }
}

/**
 * Once the clocks are correct again, the job must neither wait for a wrong date nor repeat the slots since one. It is rarely
 * far ahead during the faults, so all clocks are then set a month ahead and a month back, and corrected each time.
 */
export async function checkJobResumes(machine: AnyStateMachine): Promise<void> {
  const { attached, machines } = machine as unknown as SimulatedMachines
  if (attached === null) throw new Error('Cannot check the job on a node that has not started')
  const { world, cluster, fireTimers } = attached
  const { time, clocks } = world
  if (world.config.faults.clockJump === 0 || world.config.faults.skew > 0) return
  const { jobs, slots } = machines as Member['machines']
  const now = (): number => wallEpoch + time.now
  const isCurrent = (slot: number): boolean => Math.abs(slot - now()) < 2 * slotMs
  let onSlot: ((slot: number) => void) | undefined
  const cancel = jobs.schedule('job', schedule, async ({ slot }) => {
    checkOrder(attached, slot)
    onSlot?.(slot)
    await slots.record(slot)
  })
  const expectSlot = async (matches: (slot: number) => boolean, problem: string): Promise<void> => {
    let hasRun = false
    onSlot = (slot) => (hasRun ||= matches(slot))
    const poll = async (): Promise<boolean> => {
      // The lease of a holder that has crashed must expire.
      await fireTimers().catch((error: unknown) => {
        if (!isTemporary(error)) throw error
      })
      return world.waitFor(() => hasRun, schedule.ttlMs)
    }
    if (!(await world.retry(poll))) world.violated('Liveness', `the job ${problem}`)
  }

  let isCatchingUp = false as boolean
  await expectSlot((slot) => {
    // A job that was first scheduled at a wrong time cannot tell the slots since a wrong date from those of an outage.
    const [first = wallEpoch] = progressIn(cluster()).starts
    isCatchingUp = slot < wallEpoch && (first < wallEpoch || first > now())
    return clocks.isCorrectAt(time.now) && (isCatchingUp || isCurrent(slot))
  }, 'does not resume at the true time after the faults')

  const point = 'job followed wrong clocks and their correction'
  // One group of a run is enough.
  if (isCatchingUp || world.coverage.has(point)) return cancel()
  clocks.setAll(monthMs)
  await expectSlot((slot) => slot > now() + 3 * maxSkewMs, 'does not follow clocks that are ahead')
  const earlyUntil = now() + 3 * maxSkewMs
  clocks.setAll(0)
  let previous = NaN
  await expectSlot((slot) => {
    const isInOrder = slot === previous + slotMs
    if (isCurrent(slot)) previous = slot
    return isInOrder && isCurrent(slot) && slot < earlyUntil
  }, 'does not repeat the slots that ran early when they are due')
  clocks.setAll(-monthMs)
  await expectSlot((slot) => slot < wallEpoch, 'does not follow clocks that are behind')
  clocks.setAll(0)
  await expectSlot(isCurrent, 'does not return to the true time after the clocks were behind')
  cancel()
  world.cover(point)
}
