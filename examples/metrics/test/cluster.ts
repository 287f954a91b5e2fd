import type { Logger } from 'quorate-raft/cluster'
import { startTestCluster } from 'quorate-raft/testing'
import { onTestFinished } from 'vitest'

/**
 * Starts a sole voter, which stays the leader on any machine, and a learner named `node-2`. Returns the
 * leader.
 */
export async function startCluster(logger: Logger | false = false) {
  const cluster = await startTestCluster<null, null>({
    size: 1,
    electionTimeoutMs: 10_000,
    logger,
    stateMachine: () => ({ apply: () => null, snapshot: () => new Uint8Array(1), restore: () => {} }),
  })
  onTestFinished(() => cluster.stop())
  await cluster.addNode({ role: 'learner' })
  const leader = await cluster.leader()
  await leader.propose(null)
  return leader
}
