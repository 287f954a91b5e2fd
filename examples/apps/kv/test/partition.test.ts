import { expect, onTestFinished, test } from 'vitest'
import { allLinks, FaultProxy, membersFlag } from './chaos/proxy.ts'
import { eventually, TestCluster } from './support/cluster.ts'
import { Namespaces } from './support/namespaces.ts'

/** Isolates a node from its peers, or reconnects it. Clients can always reach it. */
type SetIsolated = (id: number, isolated: boolean) => void

const ids = [1, 2, 3]
const unavailableReason = await Namespaces.unavailableReason()
const networks: [string, (cluster: TestCluster) => Promise<SetIsolated> | SetIsolated][] =
  unavailableReason === null
    ? [
        ['network namespaces', startInNamespaces],
        ['proxy', startBehindProxy],
      ]
    : [[`proxy only (no network namespaces: ${unavailableReason})`, startBehindProxy]]

test.each(networks)(
  'an isolated leader rejects requests and catches up after the partition heals: %s',
  async (_, start) => {
    const cluster = await TestCluster.create(ids.length)
    const setIsolated = await start(cluster)
    for (const id of ids) await cluster.ready(id)
    await put(cluster, 1, 'old')
    await cluster.converged(ids)

    const leader = await isolateLeader(cluster, setIsolated)
    // Check while it still considers itself leader, and again once its state is stale.
    await expectUnavailable(cluster, leader)
    for (const id of ids) if (id !== leader) await put(cluster, id, 'new')
    await expectUnavailable(cluster, leader)
    expect((await cluster.request(leader, 'GET', '/kv/a?consistency=local')).text).toBe('old')

    setIsolated(leader, false)
    let value = ''
    await eventually(async () => {
      const { status, text } = await cluster.request(leader, 'GET', '/kv/a')
      value = text
      return status === 200
    })
    expect(value).toBe('new')
    await put(cluster, leader, 'healed')
    await cluster.converged(ids)
  },
)

function put(cluster: TestCluster, id: number, value: string): Promise<void> {
  return eventually(
    async () => (await cluster.request(id, 'PUT', '/kv/a?timeout=2000', value)).status < 300,
    () => cluster.process(id).output,
  )
}

async function expectUnavailable(cluster: TestCluster, id: number): Promise<void> {
  const [write, read] = await Promise.all([
    cluster.request(id, 'PUT', '/kv/b?timeout=500', 'alone'),
    cluster.request(id, 'GET', '/kv/a?timeout=500'),
  ])
  expect([503, 504], write.text).toContain(write.status)
  expect(read.status, read.text).toBe(503)
}

/** Isolates the leader and returns its number. Retries if leadership changed just before the partition. */
async function isolateLeader(cluster: TestCluster, setIsolated: SetIsolated): Promise<number> {
  let leader = 0
  await eventually(async () => {
    leader = await cluster.leader(1)
    setIsolated(leader, true)
    const isLeader = (await cluster.request(leader, 'GET', '/status')).json['leader'] === `n${leader}`
    if (!isLeader) setIsolated(leader, false)
    return isLeader
  })
  return leader
}

function startInNamespaces(cluster: TestCluster): SetIsolated {
  const namespaces = new Namespaces(ids)
  onTestFinished(namespaces.remove)
  namespaces.create()
  cluster.host = (id) => namespaces.host(id)
  cluster.env = { QUORATE_SECRET: 'x'.repeat(32), QUORATE_KV_TOKEN: 'y'.repeat(32) }
  for (const id of ids) cluster.startNode(id)
  return (id, isolated) => namespaces.setIsolated(id, isolated)
}

async function startBehindProxy(cluster: TestCluster): Promise<SetIsolated> {
  // The proxy identifies a link by its handshake, which a secret would encrypt.
  cluster.env = {}
  const proxy = new FaultProxy()
  onTestFinished(() => proxy.close())
  const members = await proxy.listen(ids, (id) => Number(cluster.raftAddress(id).split(':')[1]))
  for (const id of ids) cluster.startNode(id, membersFlag(members))
  return (id, isolated) => {
    const affected = allLinks(ids).filter(({ from, to }) => from === id || to === id)
    proxy.setLinks(affected, { mode: isolated ? 'stalled' : 'open' })
  }
}
