/** Generates, runs and describes a scenario: a series of requests and faults, followed by a recovery. */

import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import type { NodeId } from 'quorate-raft'
import type { Replica } from '../replica.ts'
import { type Action, actions } from './actions.ts'
import { Clients, type Key, keys } from './clients.ts'
import { Cluster, ids, joiningId } from './cluster.ts'

const maxSteps = 30
const retryMs = 1000
/** Without faults, a request must succeed within this time, which allows for many split votes. */
const recoveryMs = 60_000

interface Step {
  action: Action
  /** While there is no leader, 'the leader' is node 1. */
  node: NodeId | 'the leader'
  key: Key
  waitMs: number
}

export interface Scenario {
  steps: Step[]
  delaysMs: number[]
}

const anyStep: fc.Arbitrary<Step> = fc.record({
  action: fc.oneof(...actions.map((action) => ({ weight: action.weight, arbitrary: fc.constant(action) }))),
  node: fc.constantFrom<Step['node']>(...ids, 'the leader', 'the leader'),
  key: fc.constantFrom(...keys),
  // After a short wait, requests are still in progress. The longest wait exceeds their timeout.
  waitMs: fc.constantFrom(0, 25, 50, 75, 100, 200, 400, 1000, 3200),
})

export const anyScenario: fc.Arbitrary<Scenario> = fc.record({
  steps: fc.array(anyStep, { maxLength: maxSteps, size: 'max' }),
  delaysMs: fc.array(fc.constantFrom(1, 1, 50, 150), { minLength: 1, maxLength: 7 }),
})

/** Rejects if a check fails, or if a replica throws an error. */
export async function runScenario({ steps, delaysMs }: Scenario): Promise<void> {
  const cluster = new Cluster(delaysMs)
  const clients = new Clients()

  try {
    cluster.start()
    await expectSuccess(cluster, 'The first read', ids, (replica) => clients.keys.a.read(replica))

    for (const { action, node, key, waitMs } of steps) {
      const id = node === 'the leader' ? (cluster.leader() ?? 1) : node
      await action.run({ cluster, clients, id, key })
      await cluster.run(waitMs)
    }

    await checkRecovery(cluster, clients)
  } finally {
    await cluster.stop()
  }
}

export function describeScenario({ steps, delaysMs }: Scenario): string[] {
  const lines = steps.map(({ action, node, key, waitMs }) => {
    const name = node === 'the leader' ? node : `node ${node}`
    const title = action.title.replaceAll('NODE', name).replaceAll('KEY', `key ${key}`)
    return waitMs === 0 ? title : `${title}, then wait ${waitMs} ms`
  })
  return [
    `start the cluster, with message delays of ${delaysMs.join(', ')} ms`,
    ...lines,
    `check the recovery: repair, add node ${joiningId}, read, crash all nodes, read, and write`,
  ]
}

async function checkRecovery(cluster: Cluster, clients: Clients): Promise<void> {
  async function readOnEachNode(): Promise<void> {
    for (const id of ids)
      await expectSuccess(cluster, `Reading on node ${id}`, [id], (replica) => clients.readAll(replica))
  }

  cluster.repair()
  await expectSuccess(cluster, `Adding node ${joiningId}`, ids, (replica) => cluster.addNode(replica))
  await readOnEachNode()

  for (const id of ids) cluster.crash(id)
  await readOnEachNode()

  // The write comes last, because it could hide a lost value.
  await expectSuccess(cluster, 'Writing', ids, (replica) => clients.keys.a.write(replica))
}

/** Repeats a request on all `targets` until it succeeds on one. An election can lose any single attempt. */
async function expectSuccess(
  cluster: Cluster,
  operation: string,
  targets: NodeId[],
  request: (replica: Replica) => Promise<unknown>,
): Promise<void> {
  const succeeded = new Set<NodeId>()
  for (let elapsed = 0; succeeded.size === 0; elapsed += retryMs) {
    assert(elapsed < recoveryMs, `${operation} failed for ${recoveryMs} ms, although there was no fault`)
    for (const id of targets) cluster.track(request(cluster.replica(id)).then(() => succeeded.add(id)))
    await cluster.run(retryMs, () => succeeded.size > 0)
  }
}
