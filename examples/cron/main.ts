import { map, scheduler } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'

const { NAME: name = 'a', DIRECTORY: directory = '.data/cron/a', MEMBERS = '{}' } = process.env

async function main(): Promise<void> {
  const members = JSON.parse(MEMBERS) as Record<string, string>
  const machines = { jobs: scheduler(), reports: map<string>() }
  const node = await openNode({ name, directory, members, machines, logger: console })
  const { jobs, reports } = node.machines

  // One member runs each slot, and every member sees the result.
  jobs.schedule('report', { everyMs: 1000, timeoutMs: 30_000 }, ({ slot, signal }) =>
    reports.with({ signal }).set(`${slot}`, name, { ttlMs: 3_600_000 }),
  )
  for await (const { event } of reports.watch())
    if (event.type === 'set') console.log(`slot ${event.key} ran on ${event.value}`)
}

await main()
