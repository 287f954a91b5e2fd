import { inspect } from 'node:util'
import { map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { RefusedError } from '../../src/common/api/errors.ts'
import { connectTo } from '../client/cluster.ts'
import { clusterTest } from '../support/node-cluster.ts'
import { start } from './cluster.ts'

const machines = { values: map<number>() }

clusterTest('nothing in an unknown outcome says that a retry is safe', async (cluster) => {
  const on = await start(cluster, machines)
  const { values } = (await connectTo(cluster, machines, [1, 2, 3])).machines
  await values.set('key', 0)
  cluster.filter = ({ from }) => from === 1

  // The signal of a lost lock has such a reason.
  const controller = new AbortController()
  const reason = new Error('lost', { cause: new RefusedError('timeout', 'The renewal has failed') })
  void cluster.sleep(100).then(() => controller.abort(reason))
  const callers = [values, on(1).values, on(1).values.with({ signal: controller.signal })]

  for (const outcome of await Promise.allSettled(callers.map((caller) => caller.set('key', 1)))) {
    expect(outcome).toMatchObject({ reason: { code: 'ERR_OUTCOME_UNKNOWN' } })
    expect(inspect(outcome, { depth: null })).not.toMatch(/safe to retry|applied: 'no'/)
  }
})

clusterTest('a time to live runs on while the quorum is lost', async (cluster) => {
  const on = await start(cluster, machines)
  await on(1).values.set('key', 1, { ttlMs: 10_000 })
  for (const id of [2, 3]) cluster.crash(id)
  await cluster.sleep(15_000)
  await Promise.all([2, 3].map((id) => cluster.start(id)))
  await cluster.sleep(4000)
  expect(await on(1).values.get('key')).toBeUndefined()
})
