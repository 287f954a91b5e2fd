/** Helpers for the tests of the scheduler. */

import { type JobInfo, type JobRun, locks, type ScheduleOptions, scheduler } from 'quorate-raft/machines'
import { wallEpoch } from '../../../../tools/sim/common/env/virtual-clock.ts'
import type { NodeCluster, NodeOptions } from '../../../support/node-cluster.ts'
import { memberCaller, type StartCallers } from '../../callers.ts'
import { start } from '../../cluster.ts'

const machines = { jobs: scheduler(), locks: locks() }
export const seconds = (time: number) => (time - wallEpoch) / 1000
export const at = (second: number) => wallEpoch + 1000 * second
/** A calendar with the given slots, in seconds since the start of the test. */
export const calendar = (...slots: number[]) => ({
  nextRun: (after: Date) => slots.map((slot) => new Date(at(slot))).find((slot) => slot > after) ?? null,
})

/**
 * Starts three nodes, and returns helpers for the job `a`. Times are in seconds since the start of the test.
 * The processes have the ids 1 to 3, and process 2 has the kind of the `callerTest`. Without `startCallers`,
 * each process is the member with that id.
 */
export async function setUp(cluster: NodeCluster, startCallers?: StartCallers, nodeOptions?: NodeOptions) {
  const [two, three, one] = await (startCallers?.(machines, nodeOptions) ??
    startMembers(cluster, nodeOptions))
  const caller = (id: number) => [one, two, three][id - 1]!
  const on = (id: number) => caller(id).machines
  const runs: { id: number; slot: number; attempt: number; at: number }[] = []
  const info = async (id = 1) => (await on(id).jobs.list())[0] as JobInfo
  return {
    caller,
    on,
    runs,
    info,
    slots: () => runs.map(({ slot }) => slot),
    until: (second: number) => cluster.sleep(1000 * second - cluster.time.now),
    warnings: () => all.flatMap((id) => caller(id).warnings).join('\n'),
    history: async (id = 1) =>
      (await info(id)).history.map(({ outcome, from, to, reason }) =>
        [outcome, seconds(from), Math.floor(seconds(to)), ...(reason === null ? [] : [reason])].join(' '),
      ),
    /** Returns a function that cancels the job in these processes. */
    schedule: (
      ids: readonly number[],
      options: ScheduleOptions,
      job?: (run: JobRun, id: number) => unknown,
    ) => {
      const cancels = ids.map((id) =>
        on(id).jobs.schedule('a', options, (run) => {
          runs.push({ id, slot: seconds(run.slot), attempt: run.attempt, at: cluster.time.now / 1000 })
          return job?.(run, id)
        }),
      )
      return () => cancels.forEach((cancel) => cancel())
    },
  }
}

export const all = [1, 2, 3]

async function startMembers(cluster: NodeCluster, nodeOptions?: NodeOptions) {
  await start(cluster, machines, nodeOptions)
  return [2, 3, 1].map((id) => memberCaller<typeof machines>(cluster, id))
}
