/** Crashes, restarts and data loss, with real processes. */

import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { eventually, expectExit, run, TestCluster } from './support/cluster.ts'

test('reads the latest write through a different node', async () => {
  const cluster = await TestCluster.start(3)
  for (let i = 1; i <= 6; i++) {
    const put = await cluster.request((i % 3) + 1, 'PUT', '/kv/greeting', `hello ${i}`)
    expect(put.status).toBe(i === 1 ? 201 : 200)
    const read = await cluster.request(((i + 1) % 3) + 1, 'GET', '/kv/greeting')
    expect([read.status, read.text, read.headers.etag]).toEqual([200, `hello ${i}`, put.headers.etag])
  }
})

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

test('keeps acknowledged writes when all nodes are killed at once', async () => {
  const cluster = await TestCluster.start(3)
  await cluster.request(1, 'PUT', '/kv/a', 'kept')
  await Promise.all([1, 2, 3].map((id) => cluster.process(id).kill()))
  for (const id of [1, 2, 3]) cluster.startNode(id)
  await cluster.ready(2)
  expect((await cluster.request(2, 'GET', '/kv/a')).text).toBe('kept')
})

test('falls back to --peers when the whole cluster restarts on new addresses', async () => {
  const cluster = await TestCluster.start(3, 3)
  const ids = [1, 2, 3]
  await cluster.request(1, 'PUT', '/kv/a', 'kept')
  // Put wrong addresses in the log. The last change may not reach every disk.
  for (const id of ids)
    await cluster.request(
      1,
      'POST',
      '/members?timeout=3000',
      JSON.stringify({ id, address: `127.0.0.1:${id}` }),
    )
  await Promise.all(ids.map((id) => cluster.process(id).kill()))
  const peers = ids.map((id) => `${id}=${cluster.raftAddress(id + 3)}`).join(',')
  for (const id of ids) cluster.startNode(id, '--peers', peers)
  await cluster.ready(2)
  expect((await cluster.request(2, 'GET', '/kv/a')).text).toBe('kept')
  // The node logs the command that updates its address.
  await eventually(() => cluster.process(1).output.includes(`members add 1 ${cluster.raftAddress(4)}`))
  const moved = JSON.stringify({ id: 1, address: cluster.raftAddress(4) })
  expect((await cluster.request(2, 'POST', '/members', moved)).text).toContain(cluster.raftAddress(4))
})

test('logs the unreachable peers when there is no leader', async () => {
  const cluster = await TestCluster.start(3)
  await Promise.all([1, 2, 3].map((id) => cluster.process(id).kill()))
  const alone = cluster.startNode(1)
  await eventually(() => alone.output.includes(`node 2 at ${cluster.raftAddress(2)}, node 3 at`))
})

test('responds with 503 after the node is removed from the cluster', async () => {
  const cluster = await TestCluster.start(3)
  const leader = await cluster.leader(1)
  const [removedId, remainingId] = [(leader % 3) + 1, ((leader + 1) % 3) + 1]
  const removed = await cluster.request(removedId, 'DELETE', `/members/${removedId}`)
  expect(removed.status).toBe(200)
  expect(JSON.parse(removed.text)).toMatchObject({ changed: true, members: [{}, {}] })
  await eventually(async () => (await cluster.request(removedId, 'GET', '/ready')).status === 503)
  for (const path of ['/members', '/kv/a']) {
    const { status, text } = await cluster.request(removedId, 'GET', path)
    expect([status, text]).toEqual([503, expect.stringContaining('ERR_REMOVED')])
  }
  await eventually(() => cluster.process(removedId).output.includes('has been removed from the cluster'))
  const status = await run('status', '--timeout=1', '--at', cluster.httpAddress(removedId))
  expect(status.output).toMatch(/ removed +[\da-f]{13}$/m)
  expect((await cluster.request(remainingId, 'PUT', '/kv/a', 'x')).status).toBe(201)
})

test('reports initial voters whose --peers differ, and starts once they agree', async () => {
  const cluster = await TestCluster.create(2, 1)
  cluster.startNode(1)
  const errorCode = async (id: number) => (await cluster.request(id, 'PUT', '/kv/a', 'x')).json['code']
  await eventually(async () => (await errorCode(1)) === 'ERR_NOT_MEMBER')

  cluster.startNode(2, '--peers', [1, 2, 3].map((id) => `${id}=${cluster.raftAddress(id)}`).join(','))
  for (const id of [1, 2]) {
    await eventually(async () => (await errorCode(id)) === 'ERR_CLUSTER_MISMATCH')
    await eventually(() => cluster.process(id).output.includes(`error: node ${3 - id} has the founders`))
  }
  const status = await run('status', '--timeout=1', '--at', cluster.endpoints)
  expectExit(status, 1, /^1 .* starting +none$[^]*^Cluster mismatch on node 1: node 2 has the founders/m)

  await cluster.process(2).kill()
  cluster.startNode(2)
  for (const id of [1, 2]) await cluster.ready(id)
  expect((await cluster.request(1, 'PUT', '/kv/a', 'x')).status).toBe(201)
  const { clusterId } = (await cluster.request(1, 'GET', '/status')).json
  expect(clusterId).toMatch(/^[\da-f]{13}$/)
  const { json } = await cluster.request(2, 'GET', '/status')
  expect(json).toMatchObject({ clusterId, state: 'running', mismatch: null })
})

test('limits the rate at which a new node receives a snapshot', async () => {
  const cluster = await TestCluster.create(1, 1)
  await cluster.startAll('--snapshot-rate=1')
  for (let i = 0; i < 4; i++) await cluster.request(1, 'PUT', `/kv/large-${i}`, Buffer.alloc(2 ** 20, 'x'))
  await cluster.request(1, 'POST', '/snapshot')
  cluster.startNode(2, '--join')
  await eventually(async () => (await cluster.request(2, 'GET', '/health')).status === 200)

  const start = performance.now()
  const body = JSON.stringify({ id: 2, address: cluster.raftAddress(2) })
  expect((await cluster.request(1, 'POST', '/members', body)).status).toBe(200)
  // A lower bound, which a loaded machine cannot violate.
  expect(performance.now() - start).toBeGreaterThan(2000)
  await cluster.converged([1, 2])
})

test('stops a node with a wiped disk and accepts a replacement with a new ID', async () => {
  const cluster = await TestCluster.start(3, 1)
  await cluster.request(1, 'PUT', '/kv/a', 'kept')
  const victim = ((await cluster.leader(1)) % 3) + 1
  const survivor = (victim % 3) + 1
  await cluster.process(victim).kill()
  rmSync(cluster.dataDirectory(victim), { recursive: true })
  const wiped = cluster.startNode(victim)
  expect(await wiped.exited).toBe(1)
  expect(wiped.output).toContain('ERR_LOG_LOST')

  const removed = await cluster.request(survivor, 'DELETE', `/members/${victim}`)
  expect(removed.status).toBe(200)
  cluster.startNode(4, '--join')
  const body = JSON.stringify({ id: 4, address: cluster.raftAddress(4) })
  const added = await cluster.request(survivor, 'POST', '/members', body)
  expect([added.status, added.text]).toEqual([200, expect.stringContaining('"id":4')])
  await cluster.ready(4)
  expect((await cluster.request(4, 'GET', '/kv/a')).text).toBe('kept')
})

test('announces the HTTP address only once while a new node catches up', async () => {
  const cluster = await TestCluster.start(1, 1)
  const value = Buffer.alloc(2 ** 20, 'x')
  for (let i = 0; i < 20; i++) await cluster.request(1, 'PUT', `/kv/large-${i}`, value)
  const lastIndex = async (): Promise<number> =>
    Number((await cluster.request(1, 'GET', '/status')).json['lastIndex'])
  const before = await lastIndex()

  cluster.startNode(2, '--join')
  const body = JSON.stringify({ id: 2, address: cluster.raftAddress(2) })
  expect((await cluster.request(1, 'POST', '/members', body)).status).toBe(200)
  await cluster.ready(2)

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
  const restarted = cluster.startNode(wiped)
  expect(await restarted.exited).toBe(1)
  expect(restarted.output).toContain('ERR_LOG_LOST')
  cluster.startNode(leader)
  await cluster.ready(stale)
  expect((await cluster.request(stale, 'GET', '/kv/a')).text).toBe('new')
})

test('serves only local reads without a quorum', async () => {
  const cluster = await TestCluster.start(3)
  await cluster.request(1, 'PUT', '/kv/a', '1')
  await eventually(async () => (await cluster.request(1, 'GET', '/kv/a?consistency=local')).text === '1')
  await Promise.all([2, 3].map((id) => cluster.process(id).kill()))
  const put = await cluster.request(1, 'PUT', '/kv/a?timeout=1500', '2')
  expect([503, 504]).toContain(put.status)
  expect(put.json['applied']).toBe(put.status === 503 ? 'no' : 'unknown')
  await eventually(async () => (await cluster.request(1, 'GET', '/ready')).status === 503)
  const later = await cluster.request(1, 'PUT', '/kv/a?timeout=200', '3')
  expect([later.status, later.headers['retry-after'], later.json['code']]).toEqual([503, '1', 'ERR_REFUSED'])
  const read = await cluster.request(1, 'GET', '/kv/a?timeout=200')
  expect([read.status, read.json['reason']]).toEqual([503, 'timeout'])
  expect(read.json['fix']).toBe('The request is safe to retry')
  expect((await cluster.request(1, 'DELETE', '/members/2?timeout=200')).status).toBe(503)
  expect((await cluster.request(1, 'GET', '/kv/a?consistency=local')).text).toBe('1')
})

test('transfers leadership and completes pending writes on SIGTERM', async () => {
  const cluster = await TestCluster.start(3)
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
