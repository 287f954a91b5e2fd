/** The time that `stop` and `close` take if the application or the cluster does not respond. */

import { locks, type MachineNode, scheduler } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { aborted, start } from '../../cluster.ts'

const machines = { jobs: scheduler(), locks: locks() }
type Clients = MachineNode<typeof machines>['machines']
const never = () => new Promise(() => {})

/** Starts the work in `stuck`, which never ends, and a holder that releases its lock when it is aborted. */
async function startWork(cluster: NodeCluster, on: Clients, stuck: readonly string[]) {
  const job = { isRunning: false, abortedAt: NaN }
  if (stuck.includes('job')) {
    on.jobs.schedule('a', { everyMs: 1000 }, ({ signal }) => {
      job.isRunning = true
      signal.addEventListener('abort', () => (job.abortedAt = cluster.time.now))
      return never()
    })
    await cluster.until(() => job.isRunning)
  }
  if (stuck.includes('holder')) await on.locks.acquire('stuck')
  if (stuck.includes('leader task')) cluster.node(1).whileLeader(never)
  const lock = await on.locks.acquire('released')
  void aborted(lock).then(() => lock.release())
  return job
}

async function durationOf(cluster: NodeCluster, call: () => Promise<void>): Promise<number> {
  const startedAt = cluster.time.now
  await call()
  return Math.round(cluster.time.now - startedAt)
}

const heldLocks = async (on: Clients) => (await on.locks.query()).held.map(({ name }) => name)
const everything = ['job', 'holder', 'leader task']

describe('stop', () => {
  for (const [stuck, timeoutMs, limitMs] of [
    [[], Infinity, 100],
    [['job'], 3000, 3000],
    [['holder'], 3000, 3000],
    [['leader task'], 3000, 3000],
    [everything, 300, 300],
    [everything, 12_000, 12_000],
    [everything, undefined, 7100],
  ] as [string[], number | undefined, number][])
    clusterTest(
      `hands over within timeoutMs ${timeoutMs} (stuck: ${stuck.join(', ') || 'nothing'})`,
      async (cluster) => {
        const on = await start(cluster, machines)
        await startWork(cluster, on(1), stuck)
        expect(await durationOf(cluster, () => cluster.node(1).stop({ timeoutMs }))).toBeLessThanOrEqual(
          limitMs,
        )
        expect([2, 3].map((id) => cluster.node(id).status().role)).toContain('leader')
        expect(await heldLocks(on(2))).toEqual(stuck.includes('holder') ? ['stuck'] : [])
      },
    )

  for (const [timeoutMs, jobMs] of [
    [3000, 2000],
    [undefined, 5000],
  ] as const)
    clusterTest(`with timeoutMs ${timeoutMs}, aborts a job after ${jobMs} ms`, async (cluster) => {
      const on = await start(cluster, machines)
      const job = await startWork(cluster, on(2), ['job'])
      const startedAt = cluster.time.now
      await cluster.node(2).stop({ timeoutMs })
      expect(job.abortedAt - startedAt).toBeCloseTo(jobMs, 0)
    })

  for (const id of [1, 2])
    for (const timeoutMs of [7, 3000])
      clusterTest(`of node ${id} takes its timeoutMs of ${timeoutMs} without a quorum`, async (cluster) => {
        const on = await start(cluster, machines)
        await startWork(cluster, on(id), everything)
        cluster.network.isolate(id)
        cluster
          .node(id)
          .waitForApplied(1e6)
          .catch(() => {})
        expect(await durationOf(cluster, () => cluster.node(id).stop({ timeoutMs }))).toBe(timeoutMs)
      })
})

describe('close', () => {
  async function setUp(cluster: NodeCluster) {
    const on = await start(cluster, machines)
    const { client } = await connectTo(cluster, machines)
    return { on, client, job: await startWork(cluster, client.machines, ['job', 'holder']) }
  }

  clusterTest('gives a job two thirds of timeoutMs, and releases locks in the rest', async (cluster) => {
    const { on, client, job } = await setUp(cluster)
    const startedAt = cluster.time.now
    expect(await durationOf(cluster, () => client.close({ timeoutMs: 3000 }))).toBeLessThanOrEqual(3000)
    expect(job.abortedAt - startedAt).toBeCloseTo(2000, 0)
    expect(await heldLocks(on(1))).toEqual(['stuck'])
  })

  for (const [timeoutMs, totalMs] of [
    [3000, 3000],
    [undefined, 7000],
  ] as const)
    clusterTest(`with timeoutMs ${timeoutMs}, takes ${totalMs} ms without a quorum`, async (cluster) => {
      const { client } = await setUp(cluster)
      for (const id of [1, 3]) cluster.network.isolate(id)
      expect(await durationOf(cluster, () => client.close({ timeoutMs }))).toBe(totalMs)
    })

  clusterTest('keeps to timeoutMs while an earlier call is waiting', async (cluster) => {
    const { client } = await setUp(cluster)
    const first = client.close()
    expect(await durationOf(cluster, () => client.close({ timeoutMs: 300 }))).toBeLessThanOrEqual(300)
    await Promise.all([first, client.stopped])
  })
})

callerTest('a job that begins by stopping its process has time to finish', async (cluster, startCallers) => {
  const [worker, observer] = await startCallers(machines)
  worker.machines.jobs.schedule('a', { everyMs: 10_000 }, async ({ signal }) => {
    void worker.stop()
    await cluster.sleep(3000)
    signal.throwIfAborted()
  })
  await cluster.sleep(20_000)
  expect(await observer.machines.jobs.list()).toMatchObject([{ completed: 1 }])
})
