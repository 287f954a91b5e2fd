/** A member whose options would create a cluster of one is never part of a larger cluster. */

import { expect } from 'vitest'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { clusterTest, type NodeCluster, type NodeOptions } from '../../support/node-cluster.ts'

const self = { n1: 'host-1' }
const members = { ...self, n2: 'host-2', n3: 'host-3' }

function start(cluster: NodeCluster, host: number, options: NodeOptions) {
  return cluster.start(host, { name: `n${host}`, ...options })
}

async function restartFirst(cluster: NodeCluster, options: NodeOptions) {
  cluster.crash(1)
  return start(cluster, 1, options)
}

for (const [what, options] of Object.entries({ nothing: {}, 'only itself': { members: self } })) {
  clusterTest(`a member that lists ${what} accepts no other member`, async (cluster) => {
    const node = await start(cluster, 1, options)
    await expect(start(cluster, 2, { join: ['host-1'] })).rejects.toMatchObject({
      reason: 'rejected',
      message: expect.stringContaining('restart n1 with the addresses of the new members') as unknown,
    })
    for (const change of [{ add: 2, as: 'learner' }, { replace: { voters: [1], learners: [2] } }] as const)
      await expect(node.changeMembership(change)).rejects.toMatchObject({ reason: 'invalid-conf-change' })
    await node.changeMembership({ voterCount: 1 })
    expect(node.members()).toHaveLength(1)
  })

  clusterTest(`a member that lists ${what} starts only once it has no peers`, async (cluster) => {
    await cluster.found(1, { name: 'n1' })
    await start(cluster, 2, { join: ['host-1'] })
    await expect(restartFirst(cluster, { ...options, join: undefined })).rejects.toMatchObject({
      option: 'join',
    })
    await (await start(cluster, 1, options)).changeMembership({ remove: 'n2' })
    await (await restartFirst(cluster, { ...options, join: undefined })).propose('a')
  })
}

clusterTest('a member that has joined but has no log yet needs its peers too', async (cluster) => {
  await cluster.found(1, { name: 'n1' })
  cluster.filter = () => false
  cluster.intercept = (request, send) =>
    request.type === 'snapshot' ? Promise.reject(new Error('lost')) : send()
  expect((await start(cluster, 2, { join: ['host-1'] })).status().lastIndex).toBe(0)
  await expect(cluster.restart(2, { name: 'n2' })).rejects.toMatchObject({ option: 'join' })
})

for (const join of ['host-1', 'host-2']) {
  clusterTest(
    `a node that lists itself in \`members\` and ${join} in \`join\` creates no cluster`,
    async (cluster) => {
      const starting = start(cluster, 1, { members: self, join: [join], joinTimeoutMs: 1000 })
      await expect(starting).rejects.toMatchObject({ code: 'ERR_JOIN', reason: 'unreachable' })
    },
  )
}

const growths: Record<string, { alone: NodeOptions; first: NodeOptions; others: NodeOptions }> = {
  '`join`': { alone: {}, first: { join: ['host-2', 'host-3'] }, others: { join: Object.values(members) } },
  '`join` beside its own entry in `members`': {
    alone: { members: self },
    first: { members: self, join: ['host-2', 'host-3'] },
    others: { join: Object.values(members) },
  },
  'a longer `members`': { alone: { members: self }, first: { members }, others: { members } },
}

for (const [how, { alone, first, others }] of Object.entries(growths)) {
  for (const origin of ['new', 'restored']) {
    clusterTest(
      `a ${origin} cluster grows with ${how}, and its first member may lose its disk`,
      async (cluster) => {
        const original = await start(cluster, 1, alone)
        await original.propose('a')
        if (origin === 'restored') {
          const backup = await concatChunks(original.backup())
          cluster.wipe(1)
          const clock = cluster.time.createClock()
          cluster.host(1).clock = clock
          const storage = await cluster.openStorage(1)
          await restoreBackup(storage, { name: 'n1', backup, clock })
          await storage.close()
          await start(cluster, 1, alone)
        }
        await restartFirst(cluster, first)
        for (const host of [2, 3]) await start(cluster, host, others)
        await cluster.sleep(3000)
        expect(cluster.node(2).status().confState.voters).toHaveLength(3)
        await cluster.converged()

        // While its peers are down, the member waits or fails, and acknowledges nothing.
        cluster.wipe(1)
        for (const host of [2, 3]) await cluster.stop(host)
        const write = start(cluster, 1, { ...first, joinTimeoutMs: 1000 }).then((node) => node.propose('b'))
        await expect(write).rejects.toThrow(/Cannot join|has not bootstrapped or joined/)

        for (const host of [2, 3]) await start(cluster, host, others)
        await restartFirst(cluster, first)
        expect(await cluster.converged()).toEqual(['a'])
      },
    )
  }
}
