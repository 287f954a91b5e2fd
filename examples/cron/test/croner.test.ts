import { Cron } from 'croner'
import { scheduler } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { start } from '../../../test/machines/cluster.ts'
import { clusterTest } from '../../../test/support/node-cluster.ts'

// Virtual time starts at midnight in UTC on January 1, 2030, which is 05:30 in India.
clusterTest('runs the slots of a cron expression in its time zone', async (cluster) => {
  const on = await start(cluster, { jobs: scheduler() })
  const cron = new Cron('5,12 30 5 * * *', { timezone: 'Asia/Kolkata' })
  const slots: string[] = []
  for (const id of cluster.ids)
    on(id).jobs.schedule('a', { cron }, ({ slot }) => slots.push(new Date(slot).toISOString()))
  await cluster.sleep(20_000)
  expect(slots).toEqual(['2030-01-01T00:00:05.000Z', '2030-01-01T00:00:12.000Z'])
})
