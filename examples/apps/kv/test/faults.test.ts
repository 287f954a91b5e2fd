/** Crashes, restarts and data loss, with real processes. */

import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { eventually, expectExit, run, TestCluster } from './support/cluster.ts'

test('loses no acknowledged write when the leader is killed under load', async () => {
  const cluster = await TestCluster.start(3)
  const leader = await cluster.leader(1)
  const others = [1, 2, 3].filter((id) => id !== leader)
  const acknowledged: string[] = []
  const end = new AbortController()
  const writers = Array.from({ length: 8 }, async (_, writer) => {
    for (let i = 0; !end.signal.aborted; i++) {
      const key = `${writer}-${i}`
      // Half of the writers use the node that will be killed.
      const id = writer % 2 === 0 ? leader : others[writer % others.length]!
      const put = await cluster.request(id, 'PUT', `/kv/${key}`, key).catch(() => null)
      if (put?.status === 201) acknowledged.push(key)
      else await sleep(20)
    }
  })
  await eventually(() => acknowledged.length > 150)
  await cluster.process(leader).kill()
  const before = acknowledged.length
  await eventually(() => acknowledged.length > before + 100)
  end.abort()
  await Promise.all(writers)

  cluster.startNode(leader)
  await cluster.ready(leader)
  const values = await Promise.all(acknowledged.map((key) => cluster.request(leader, 'GET', `/kv/${key}`)))
  expect(values.map(({ text }) => text)).toEqual(acknowledged)
  await cluster.converged([1, 2, 3])
})

test('keeps acknowledged writes when all nodes are killed at once and restart on new addresses', async () => {
  const cluster = await TestCluster.start(3, 3)
  const ids = [1, 2, 3]
  await cluster.request(1, 'PUT', '/kv/a', 'kept')
  await Promise.all(ids.map((id) => cluster.process(id).kill()))
  const members = ids.map((id) => `n${id}=${cluster.raftAddress(id + 3)}`).join(',')
  for (const id of ids) cluster.startNode(id, '--members', members, '--listen', cluster.raftAddress(id + 3))
  for (const id of ids) await cluster.ready(id)
  expect((await cluster.request(2, 'GET', '/kv/a')).text).toBe('kept')
  expect((await cluster.request(2, 'GET', '/members')).json).toMatchObject({
    members: ids.map((id) => ({ address: cluster.raftAddress(id + 3) })),
  })
})

test('responds with 503 after the node is removed from the cluster', async () => {
  const cluster = await TestCluster.start(3)
  const leader = await cluster.leader(1)
  const [removedId, remainingId] = [(leader % 3) + 1, ((leader + 1) % 3) + 1]
  expect(await cluster.quorate(leader, 'member', 'remove', `n${removedId}`)).toMatchObject({ code: 0 })
  await eventually(async () => (await cluster.request(removedId, 'GET', '/ready')).status === 503)
  for (const path of ['/members', '/kv/a']) {
    const { status, text } = await cluster.request(removedId, 'GET', path)
    expect([status, text]).toEqual([503, expect.stringContaining('"health":"removed"')])
  }
  await eventually(() => cluster.process(removedId).output.includes('has been removed from the cluster'))
  const status = await run('status', '--timeout=1', '--endpoints', cluster.httpAddress(removedId))
  expect(status.output).toMatch(/ removed +[\da-f]{13}$/m)
  expect((await cluster.request(remainingId, 'PUT', '/kv/a', 'x')).status).toBe(201)
})

test('logs a conflict between initial members whose --members differ, and starts once they agree', async () => {
  const cluster = await TestCluster.create(2, 1)
  cluster.startNode(1)
  const errorCode = async (id: number) => (await cluster.request(id, 'PUT', '/kv/a', 'x')).json['code']
  await eventually(async () => (await errorCode(1)) === 'ERR_NOT_READY')

  cluster.startNode(2, cluster.membersArg([1, 2, 3]))
  for (const id of [1, 2])
    await eventually(() => cluster.process(id).output.includes('has the initial members'))
  const status = await run('status', '--timeout=1', '--endpoints', cluster.endpoints)
  expectExit(status, 1, /^n1 .* none$/m)

  await cluster.process(2).kill()
  cluster.startNode(2)
  for (const id of [1, 2]) await cluster.ready(id)
  expect((await cluster.request(1, 'PUT', '/kv/a', 'x')).status).toBe(201)
  const { clusterId } = (await cluster.request(1, 'GET', '/status')).json
  expect(clusterId).toMatch(/^[\da-f]{13}$/)
  const { json } = await cluster.request(2, 'GET', '/status')
  expect(json).toMatchObject({ clusterId, health: 'ready' })
})

test('limits the rate at which a new node receives a snapshot', async () => {
  const cluster = await TestCluster.create(1, 1)
  await cluster.startAll('--snapshot-rate=1')
  for (let i = 0; i < 4; i++) await cluster.request(1, 'PUT', `/kv/large-${i}`, Buffer.alloc(2 ** 20, 'x'))
  await cluster.request(1, 'POST', '/snapshot')

  const start = performance.now()
  cluster.startNode(2)
  await cluster.ready(2)
  // A lower bound, which a loaded machine cannot violate.
  expect(performance.now() - start).toBeGreaterThan(3000)
  await cluster.converged([1, 2])
})

test('announces the HTTP address only once while a new node catches up', async () => {
  const cluster = await TestCluster.start(1, 1)
  const value = Buffer.alloc(2 ** 20, 'x')
  for (let i = 0; i < 20; i++) await cluster.request(1, 'PUT', `/kv/large-${i}`, value)
  const lastIndex = async (): Promise<number> =>
    Number((await cluster.request(1, 'GET', '/status')).json['lastIndex'])
  const before = await lastIndex()

  cluster.startNode(2)
  await cluster.ready(2)
  await cluster.announced(1)

  // Allows for the configuration changes, bookkeeping entries and one announcement.
  expect((await lastIndex()) - before).toBeLessThanOrEqual(6)
})

test('does not let a wiped node form a quorum with a stale node', async () => {
  const cluster = await TestCluster.start(3)
  await cluster.request(1, 'PUT', '/kv/a', 'old')
  const leader = await cluster.leader(1)
  const [stale, wiped] = [1, 2, 3].filter((id) => id !== leader) as [number, number]
  await eventually(
    async () => (await cluster.request(stale, 'GET', '/kv/a?consistency=local')).text === 'old',
  )
  await cluster.process(stale).kill()
  expect((await cluster.request(leader, 'PUT', '/kv/a', 'new')).status).toBe(200)
  await Promise.all([leader, wiped].map((id) => cluster.process(id).kill()))
  rmSync(cluster.dataDirectory(wiped), { recursive: true })

  cluster.startNode(stale)
  await eventually(async () => (await cluster.request(stale, 'GET', '/health')).status === 200)
  const restarted = cluster.startNode(wiped)
  await eventually(() => restarted.output.includes('cannot join the cluster yet'))
  expect((await cluster.request(stale, 'GET', '/kv/a?timeout=1500')).status).toBe(503)
  cluster.startNode(leader)
  await cluster.ready(wiped)
  for (const id of [stale, wiped]) expect((await cluster.request(id, 'GET', '/kv/a')).text).toBe('new')
})

test('serves only local reads without a quorum', async () => {
  const cluster = await TestCluster.start(3)
  await cluster.request(1, 'PUT', '/kv/a', '1')
  await eventually(async () => (await cluster.request(1, 'GET', '/kv/a?consistency=local')).text === '1')
  await Promise.all([2, 3].map((id) => cluster.process(id).kill()))
  const put = await cluster.request(1, 'PUT', '/kv/a?timeout=1500', '2')
  expect([503, 504]).toContain(put.status)
  expect(put.json['applied']).toBe(put.status === 503 ? 'no' : 'unknown')
  await eventually(async () => (await cluster.request(1, 'GET', '/ready')).json['health'] === 'no-quorum')
  const later = await cluster.request(1, 'PUT', '/kv/a?timeout=200', '3')
  expect([later.status, later.headers['retry-after'], later.json['code']]).toEqual([503, '1', 'ERR_REFUSED'])
  const read = await cluster.request(1, 'GET', '/kv/a?timeout=200')
  expect([read.status, read.json['reason']]).toEqual([503, 'timeout'])
  for (const { json } of [later, read]) {
    expect(json).toMatchObject({
      error: 'Node n1 is not ready: no-quorum',
      health: 'no-quorum',
      applied: 'no',
      fix: expect.stringContaining('Restart or reconnect') as string,
    })
  }
  expect((await cluster.request(1, 'GET', '/kv/a?consistency=local')).text).toBe('1')
})

test('transfers leadership and completes pending writes on SIGTERM', async () => {
  const cluster = await TestCluster.create(3)
  // The test counts terms, so a stall of a process must not cause an election.
  await cluster.startAll('--election-ms=2000')
  const leader = await cluster.leader(1)
  const other = (leader % 3) + 1
  const { term } = (await cluster.request(other, 'GET', '/status')).json
  const statuses: (number | 'no response')[] = []
  const writers = Array.from({ length: 8 }, async (_, writer) => {
    for (let i = 0; statuses.at(-1) !== 'no response'; i++) {
      const put = cluster.request(leader, 'PUT', `/kv/${writer}-${i}`, 'x')
      statuses.push(await put.then(({ status }) => status).catch(() => 'no response' as const))
    }
  })
  await eventually(() => statuses.length > 50)
  expect(await cluster.process(leader).kill('SIGTERM')).toBe(0)
  await Promise.all(writers)
  // Every response has a definite outcome.
  expect(new Set(statuses)).not.toContain(504)
  expect(statuses.filter((status) => status === 201).length).toBeGreaterThan(50)
  expect(await cluster.leader(other)).not.toBe(leader)
  expect((await cluster.request(other, 'GET', '/status')).json['term']).toBe((term as number) + 1)
})
