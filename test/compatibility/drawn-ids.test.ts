/** In 1.0.0-rc.3, the option `expectedSize` created clusters whose initial members have random ids. */

import { expect } from 'vitest'
import { newCluster } from '../../src/node/cluster/cluster-record.ts'
import { writeMetadata } from '../../src/node/cluster/metadata.ts'
import { clusterTest, type NodeOptions } from '../support/driver-cluster.ts'

const members = { n1: 'host-1', n2: 'host-2', n3: 'host-3' }
const initialMembers = Object.entries(members).map(([name, address], i) => ({
  id: 5_000_000 + i,
  name,
  address,
  storageId: 100 + i,
}))

for (const [option, placement] of Object.entries({ join: { join: ['app'] }, members: { members } }))
  clusterTest(
    `initial members with random ids restart and are replaced with \`${option}\``,
    async (cluster) => {
      cluster.network.setRecords('app', Object.values(members))
      const record = newCluster(initialMembers, null, { version: 1, formatLevel: 1 }, 3)
      for (const [i, { id, name, storageId }] of initialMembers.entries()) {
        cluster.host(i + 1).clock = cluster.time.createClock()
        const storage = await cluster.openStorage(i + 1)
        await writeMetadata(storage, { node: id, name, storageId, stateId: storageId, cluster: record })
        await storage.close()
      }
      const start = (host: number) => cluster.start(host, { name: `n${host}`, ...placement })
      await Promise.all([1, 2, 3].map(start))
      await cluster.node(1).propose('kept')
      for (const host of [1, 2, 3]) cluster.crash(host)
      const nodes = await Promise.all([1, 2, 3].map(start))
      expect(nodes.map(({ id }) => id)).toEqual(initialMembers.map(({ id }) => id))
      cluster.wipe(3)
      await start(3)
      expect(await cluster.converged()).toEqual(['kept'])
    },
  )

clusterTest('the option `expectedSize` is refused', async (cluster) => {
  const options = { name: 'n1', join: ['app'], expectedSize: 3 } as NodeOptions
  await expect(cluster.start(1, options)).rejects.toMatchObject({
    code: 'ERR_INVALID_OPTION',
    option: 'expectedSize',
  })
})
