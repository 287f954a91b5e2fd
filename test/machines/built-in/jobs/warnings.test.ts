import { Cron } from 'croner'
import { type Calendar, map, scheduler } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { wallEpoch } from '../../../../tools/sim/common/env/virtual-clock.ts'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest, type StartCallers } from '../../callers.ts'
import { running, start } from '../../cluster.ts'

const machines = { jobs: scheduler() }
const february30: Calendar = { nextRun: () => null, getPattern: () => '0 0 30 2 *' }

/** A calendar with a single slot, in seconds since the start of the test. */
function once(second: number): Calendar {
  const slot = new Date(wallEpoch + 1000 * second)
  return { nextRun: (after) => (slot > after ? slot : null) }
}

/** Returns the scheduler of a member or a client, and the warnings of that process. */
async function connect(
  cluster: NodeCluster,
  kind: 'member' | 'client',
  on: Awaited<ReturnType<typeof start<typeof machines>>>,
) {
  if (kind === 'member') return { jobs: on(2).jobs, warnings: () => cluster.host(2).warnings }
  const client = await connectTo(cluster, machines, [2])
  return { jobs: client.machines.jobs, warnings: () => client.warnings }
}

describe('the warning about a missing slot', () => {
  async function setUp(startCallers: StartCallers) {
    const [caller] = await startCallers(machines)
    const { jobs } = caller.machines
    const slots: number[] = []
    return {
      jobs,
      slots,
      schedule: (cron: Calendar) => jobs.schedule('a', { cron }, ({ slot }) => slots.push(slot)),
      warnings: () => caller.warnings.filter((warning) => warning.includes('no next slot')),
    }
  }

  for (const [title, cron, description] of [
    ['never has a slot', february30, '0 0 30 2 *'],
    ['has only a past slot', once(-60), 'calendar'],
  ] as const)
    callerTest(
      `a calendar that ${title} causes one warning, and can be triggered`,
      async (cluster, startCallers) => {
        const { jobs, slots, schedule, warnings } = await setUp(startCallers)
        schedule(cron)
        // The logger suppresses a repeated message for one minute.
        await cluster.sleep(130_000)
        expect(warnings()).toEqual([
          expect.stringContaining(
            `the job a has no next slot, so it runs only if it is triggered; its schedule is: ${description}`,
          ),
        ])
        expect(await jobs.list()).toMatchObject([{ nextSlot: null, problem: null }])

        await jobs.trigger('a')
        await cluster.sleep(2000)
        expect(slots).toHaveLength(1)
      },
    )

  callerTest(
    'a calendar without a slot causes a warning if it replaces another',
    async (cluster, startCallers) => {
      const { schedule, warnings } = await setUp(startCallers)
      const cancel = schedule(once(3600))
      await cluster.sleep(2000).then(cancel)
      expect(warnings()).toEqual([])

      schedule(february30)
      await cluster.sleep(2000)
      expect(warnings()).toHaveLength(1)
    },
  )

  callerTest(
    'a job that has run its last slot warns only when it is scheduled again',
    async (cluster, startCallers) => {
      const { slots, schedule, warnings } = await setUp(startCallers)
      const cancel = schedule(once(10))
      await cluster.sleep(20_000).then(cancel)
      expect([slots.length, warnings().length]).toEqual([1, 0])

      schedule(once(10))
      await cluster.sleep(2000)
      expect([slots.length, warnings().length]).toEqual([1, 1])
    },
  )

  callerTest('a last slot that was missed runs without a warning', async (cluster, startCallers) => {
    const { slots, schedule, warnings } = await setUp(startCallers)
    const cancel = schedule(once(10))
    await cluster.sleep(2000).then(cancel)
    await cluster.sleep(20_000)

    schedule(once(10))
    await cluster.sleep(2000)
    expect([slots.length, warnings()]).toEqual([1, []])
  })
})

describe.each(['member', 'client'] as const)('in a %s', (kind) => {
  clusterTest('a job that waits for the initial values does not blame a migration', async (cluster) => {
    const on = await start(cluster, { values: map() })
    await cluster.restart(2, running({ values: map(), ...machines }))
    const { jobs, warnings } = await connect(cluster, kind, on as never)
    // The member's request to store the initial values does not reach the leader.
    cluster.intercept = ({ from }, send) => (from === 2 ? new Promise(() => {}) : send())
    jobs.schedule('a', { everyMs: 1000 }, () => {})
    await cluster.sleep(12_000)

    const waiting = warnings().filter((warning) => warning.includes('the job a is waiting'))
    expect(waiting).toEqual([expect.stringContaining('has not stored the initial values of jobs')])
    expect(waiting.join()).not.toContain('migrat')
  })
})

clusterTest('a change of utcOffset is logged with the old and the new next slot', async (cluster) => {
  const on = await start(cluster, machines)
  const crons = [0, 60].map((utcOffset) => new Cron('0 9 * * *', { utcOffset }))
  for (const [i, cron] of crons.entries()) {
    on(i + 1).jobs.schedule('a', { cron }, () => {})
    await cluster.sleep(3000)
  }

  const [previous, next] = crons.map((cron) => cron.nextRun(new Date(wallEpoch + 6000))!.toJSON())
  const message = `has a new schedule: 0 9 * * *; its next slot was ${previous}, and is now ${next}`
  for (const id of [1, 2]) expect(cluster.host(id).warnings).toEqual([expect.stringContaining(message)])
})

clusterTest('a Cron without a time zone is refused, and so is a slot in the past', async (cluster) => {
  const { jobs } = (await start(cluster, machines))(1)
  const schedule = (cron: Calendar) => () => jobs.schedule('a', { cron }, () => {})
  for (const pattern of ['0 9 * * *', '2100-01-01T09:00:00'])
    expect(schedule(new Cron(pattern))).toThrow(/to be a time zone/)
  expect(schedule({ nextRun: () => new Date(0) })).toThrow(/1970-01-01T00:00:00.000Z.*version 11/s)
  expect(schedule(Object.assign(once(5), { options: {} }))).not.toThrow()
})
