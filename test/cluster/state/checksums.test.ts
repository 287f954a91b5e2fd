import { describe, expect } from 'vitest'
import { clusterTest, type Host, ListMachine } from '../../support/node-cluster.ts'
import { fill } from '../helpers.ts'

class CheckedMachine extends ListMachine {
  checksum(): string {
    return this.items.join()
  }
}

clusterTest(
  'equal replicas raise no alarm, and a diverged one is reported on both sides',
  async (cluster) => {
    const leader = await cluster.bootstrap(3, {
      machine: () => new CheckedMachine(),
      checksumIntervalMs: 100,
    })
    for (let i = 0; i < 30; i++) await Promise.all([leader.propose(i), cluster.sleep(20)])
    expect(cluster.ids.map((id) => cluster.node(id).metrics().stateMismatches)).toEqual([0, 0, 0])
    await cluster.sleep(300)
    const { lastIndex } = leader.status()
    await cluster.sleep(300)
    expect(leader.status().lastIndex, 'an idle cluster writes nothing').toBe(lastIndex)
    cluster.host(3).machine.items[0] = 'corrupt'
    await leader.propose('next')
    await cluster.sleep(300)
    const peersOf = (id: number) => [
      ...new Set(
        cluster
          .host(id)
          .eventsOf('stateMismatch')
          .map(({ peer }) => peer),
      ),
    ]
    expect(cluster.ids.map((id) => peersOf(id).sort())).toEqual([['n3'], ['n3'], ['n1', 'n2']])
    expect(cluster.host(1).warnings[0]).toContain('differs from that of node n3')
    expect(leader.metrics().stateMismatches).toBeGreaterThan(0)
  },
)

clusterTest('a failing checksum is only a warning', async (cluster) => {
  const machine = () => Object.assign(new ListMachine(), { checksum: () => 5 })
  const leader = await cluster.bootstrap(1, { machine, checksumIntervalMs: 100 })
  await fill(leader, 2)
  await cluster.sleep(200)
  await fill(leader, 2)
  expect(cluster.host(1).warnings).toEqual([expect.stringContaining('expected a string')])
})

describe('initial states', () => {
  const machine = ({ id }: Host) => Object.assign(new ListMachine(), { items: id === 1 ? ['existing'] : [] })

  clusterTest('initial members with different states do not bootstrap a cluster', async (cluster) => {
    cluster.initialMembers = [1, 2, 3]
    await Promise.all(cluster.initialMembers.map((id) => cluster.start(id, { machine })))
    for (const id of cluster.initialMembers)
      await expect(cluster.node(id).barrier()).rejects.toThrow('the initial state of node')
  })

  clusterTest(
    'an initial member that restarts with another state before it has stored its first does not start',
    async (cluster) => {
      cluster.initialMembers = [1, 2]
      await cluster.start(1)
      cluster.host(1).machine.snapshot = () => new Promise(() => {})
      await cluster.start(2)
      await cluster.until(() => cluster.node(1).status().clusterId !== null)
      await expect(cluster.restart(1, { machine })).rejects.toMatchObject({ code: 'ERR_INITIAL_STATE' })
      await cluster.restart(1)
      expect(await cluster.converged()).toEqual([])
    },
  )

  clusterTest('a checksum method overrides the bytes of the snapshot', async (cluster) => {
    await cluster.bootstrap(3, {
      machine: ({ id }) =>
        Object.assign(new CheckedMachine(), { snapshot: () => Buffer.from(`[${' '.repeat(id)}]`) }),
    })
  })
})
