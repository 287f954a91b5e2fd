import { Registry } from 'prom-client'
import { expect, test } from 'vitest'
import { registerRaftMetrics } from '../prom-client.ts'
import { startCluster } from './cluster.ts'

test('exports the current metrics of a node at each scrape', async () => {
  const node = await startCluster()
  const registry = new Registry()
  registerRaftMetrics(node, registry)
  const scrape = async () => [node.metrics(), (await registry.metrics()).split('\n')] as const

  await scrape()
  await node.propose(null)
  const [{ appliedIndex, leaderChanges, commit, followers }, lines] = await scrape()
  expect(commit.count).toBeGreaterThan(1)
  expect(lines).toEqual(
    expect.arrayContaining([
      'quorate_is_leader 1',
      `quorate_applied_index ${appliedIndex}`,
      '# TYPE quorate_leader_changes_total counter',
      `quorate_leader_changes_total ${leaderChanges}`,
      '# TYPE quorate_commit_duration_seconds summary',
      `quorate_commit_duration_seconds{quantile="0.99"} ${commit.p99Ms / 1000}`,
      `quorate_commit_duration_seconds_sum ${commit.sumMs / 1000}`,
      `quorate_commit_duration_seconds_count ${commit.count}`,
      `quorate_follower_lag_entries{follower="node-2"} ${followers[0]!.lagEntries}`,
    ]),
  )

  await node.changeMembership({ remove: 'node-2' })
  const [, after] = await scrape()
  expect(after.filter((line) => line.includes('follower='))).toEqual([])
})
