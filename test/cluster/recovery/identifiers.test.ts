import type { ApplyContext } from 'quorate-raft/cluster'
import { expect } from 'vitest'
import { recoverCluster } from '../../../src/cluster/operations/recover.ts'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { wallEpoch } from '../../../tools/sim/common/env/virtual-clock.ts'
import { callsOf } from '../../support/node-calls.ts'
import { clusterTest, ListMachine, type NodeCluster, type TestNode } from '../../support/node-cluster.ts'
import { fill, outcomeOf } from '../helpers.ts'
import { sessionCommand } from '../sessions.ts'

const hour = 3_600_000
const year = 365 * 86_400_000

/** Records the revision of each command, as a lock does for its fencing token. */
class TokenMachine extends ListMachine {
  override apply(_: unknown, context?: ApplyContext): unknown {
    this.items.push(context?.revision)
    return context
  }
}

const machine = (): TokenMachine => new TokenMachine()

/** Replaces all nodes with node 1, which is restored from `backup` or else recovered. */
async function rebuild(cluster: NodeCluster, backup: Uint8Array | null, wallOffsetMs = 0): Promise<TestNode> {
  for (const id of cluster.ids) cluster.crash(id)
  if (backup !== null) cluster.wipe(1)
  const clock = Object.assign(cluster.time.createClock(), { wallOffsetMs })
  cluster.host(1).clock = clock
  const storage = await cluster.openStorage(1)
  if (backup === null) await recoverCluster(storage, { acceptDataLoss: true, clock })
  else await restoreBackup(storage, { name: 'n1', backup, clock })
  await storage.close()
  return cluster.start(1)
}

/**
 * Returns a function that proposes two commands, and expects a higher revision and term than in its previous
 * call.
 */
function increasing(): (node: TestNode) => Promise<void> {
  let last = { revision: 0, term: 0 }
  return async (node) => {
    const { revision, term } = await node.propose('first')
    expect([revision > last.revision, term > last.term]).toEqual([true, true])
    last = await node.propose('last')
  }
}

clusterTest(
  'revisions and terms increase across any sequence of restores and recoveries',
  async (cluster) => {
    const leader = await cluster.bootstrap(3, { machine })
    const check = increasing()
    const { revision } = await leader.propose('kept')
    cluster.host(1).clock.wallOffsetMs = year
    const older = await concatChunks(leader.backup())
    cluster.crash(1)
    await fill(await cluster.leader(), 20)
    for (const id of [2, 3, 2, 3]) await cluster.elect(id)
    await check(cluster.node(2))
    await check(await rebuild(cluster, null))
    expect(cluster.host(1).machine.items[0]).toBe(revision)
    const newer = await concatChunks(cluster.node(1).backup())
    for (const backup of [newer, newer, older, null, null, older, newer])
      await check(await rebuild(cluster, backup))
  },
)

for (const [when, wallOffsetMs] of Object.entries({ before: 9 * hour, after: 0 }))
  clusterTest(
    `revisions and terms increase across restores of a backup from ${when} the correction of a clock`,
    async (cluster) => {
      await cluster.bootstrap(1, { machine })
      const check = increasing()
      await check(await rebuild(cluster, null, 9 * hour))
      cluster.host(1).clock.wallOffsetMs = wallOffsetMs
      const backup = await concatChunks(cluster.node(1).backup())
      for (const laterMs of [0, 0, hour]) await check(await rebuild(cluster, backup, laterMs))
    },
  )

clusterTest('revisions and terms increase across restores while the clock passes them', async (cluster) => {
  await cluster.bootstrap(1, { machine })
  const check = increasing()
  await check(await rebuild(cluster, null, 9 * hour))
  cluster.host(1).clock.wallOffsetMs = 0
  const backup = await concatChunks(cluster.node(1).backup())
  for (const hours of [8, 9.1, 10, 18, 19, 30]) await check(await rebuild(cluster, backup, hours * hour))
})

clusterTest(
  'revisions and terms increase if an older backup is restored before a newer one',
  async (cluster) => {
    await cluster.bootstrap(1, { machine })
    const check = increasing()
    await check(await rebuild(cluster, null, 9 * hour))
    const backupAt = (hours: number): Promise<Uint8Array> => {
      cluster.host(1).clock.wallOffsetMs = hours * hour
      return concatChunks(cluster.node(1).backup())
    }
    const [older, newer] = [await backupAt(1), await backupAt(10)]
    await check(await rebuild(cluster, older, 12 * hour))
    await check(await rebuild(cluster, newer, 12.1 * hour))
  },
)

clusterTest('a second restore of a backup that is ahead starts above a busy first one', async (cluster) => {
  await cluster.bootstrap(1, { machine })
  const check = increasing()
  await check(await rebuild(cluster, null, 9 * hour))
  cluster.host(1).clock.wallOffsetMs = 0
  const backup = await concatChunks(cluster.node(1).backup())
  await fill(await rebuild(cluster, backup), 3000)
  await cluster.sleep(1000)
  for (let restart = 0; restart < 5; restart++) await check(await cluster.restart(1))
  await check(await rebuild(cluster, backup))
})

clusterTest('the age of a backup does not count once the clock has passed its numbers', async (cluster) => {
  await cluster.bootstrap(1, { machine })
  const node = await rebuild(cluster, null, 9 * hour)
  const restored = await rebuild(cluster, await concatChunks(node.backup()), year)
  const { revision, term } = await restored.propose('a')
  for (const ms of [revision / 1000, term]) expect(ms - wallEpoch - year).toBeCloseTo(cluster.time.now, -4)
})

clusterTest('a session id is not given to a second client, whatever the clock', async (cluster) => {
  const backup = await concatChunks((await cluster.bootstrap(1)).backup())
  const open = async (): Promise<number> =>
    (await rebuild(cluster, backup, -wallEpoch - year)).sessions.open()
  const [session, other] = [await open(), await open()]
  expect(other).not.toBe(session)
  expect(await outcomeOf(callsOf(cluster.node(1)).propose('a', {}, sessionCommand(session)))).not.toBe('ok')
})

clusterTest(
  'a restore continues at the present, and keeps elapsed time and idempotency keys',
  async (cluster) => {
    const node = await cluster.bootstrap(1, { machine })
    await cluster.sleep(5000)
    cluster.host(1).clock.wallOffsetMs = year
    const { result, revision } = await node.propose('a', { idempotencyKey: 'key' })
    const restored = await rebuild(cluster, await concatChunks(node.backup()))
    expect(await restored.propose('a', { idempotencyKey: 'key' })).toMatchObject({ result, revision })
    const { timestamp, elapsed } = (await restored.propose('b')).result as ApplyContext
    expect(timestamp - wallEpoch).toBeCloseTo(cluster.time.now, -2)
    expect(elapsed).toBeCloseTo((result as ApplyContext).elapsed, -2)
  },
)

clusterTest('a restore refuses a clock that would exhaust the indexes', async (cluster) => {
  const backup = await concatChunks((await cluster.bootstrap(1)).backup())
  await expect(rebuild(cluster, backup, 300 * year)).rejects.toThrow('the year 2329')
})
