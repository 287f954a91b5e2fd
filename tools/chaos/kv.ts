import { LocalCluster } from '../../examples/kv/harness/local-cluster.ts'
import { membersFlag } from './proxy.ts'
import type { Service, ServiceOptions } from './service.ts'

/** Runs `test` on a temporary cluster of examples/kv. */
export function runKv(options: ServiceOptions, test: (service: Service) => Promise<boolean>): Promise<void> {
  const extraArgs = (): string[] => [membersFlag(options.members), '--snapshot-entries=2000']
  return LocalCluster.run({ ...options, extraArgs }, (cluster) =>
    test({
      cluster,
      findLeader: () => findLeader(cluster),
      waitForConvergence: () => waitForConvergence(cluster),
    }),
  )
}

async function findLeader(cluster: LocalCluster): Promise<number | undefined> {
  const { ids } = cluster
  const statuses = await Promise.all(ids.map((id) => cluster.status(id, { timeoutMs: 500 })))
  const [leader] = statuses
    .flatMap((status, i) => (status?.role === 'leader' ? { id: ids[i], term: status.term } : []))
    .sort((a, b) => b.term - a.term)
  return leader?.id
}

async function waitForConvergence(cluster: LocalCluster): Promise<void> {
  await cluster.waitFor('all replicas to have the same state', async () => {
    const statuses = await Promise.all(cluster.ids.map((id) => cluster.status(id, { digest: true })))
    const states = new Set(statuses.map((status) => status && `${status.applied} ${status.digest}`))
    return states.size === 1 && !states.has(null) ? true : null
  })
}
