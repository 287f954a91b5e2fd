/** What nodes as processes survive, and what they refuse. */

import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { allEqual, ask, eventually, Processes, run } from './processes.ts'

test('what is put on one node is read on another, and a read in between sees the newest everywhere', async () => {
  const nodes = await Processes.start(3)
  for (let i = 1; i <= 6; i++) {
    const put = await nodes.ask((i % 3) + 1, 'PUT', '/kv/greeting', `hello ${i}`)
    expect(put.status).toBe(i === 1 ? 201 : 200)
    const got = await nodes.ask(((i + 1) % 3) + 1, 'GET', '/kv/greeting')
    expect([got.status, got.text, got.headers['etag']]).toEqual([200, `hello ${i}`, put.headers['etag']])
  }
})

test('a leader that is killed under load loses nothing that was acknowledged, and comes back', async () => {
  const nodes = await Processes.start(3)
  const leader = await nodes.leader(1)
  const others = [1, 2, 3].filter((id) => id !== leader)
  const acknowledged: string[] = []
  const end = new AbortController()
  const writers = Array.from({ length: 8 }, async (_, writer) => {
    for (let i = 0; !end.signal.aborted; i++) {
      const key = `${writer}-${i}`
      // Half of them write to the one that will be gone: for those it ends with the connection.
      const id = writer % 2 === 0 ? leader : others[writer % others.length]!
      const put = await nodes.ask(id, 'PUT', `/kv/${key}`, key).catch(() => null)
      if (put?.status === 201) acknowledged.push(key)
      else await new Promise((resolve) => setTimeout(resolve, 20))
    }
  })
  await eventually(() => Promise.resolve(acknowledged.length > 150))
  await nodes.process(leader).kill()
  const before = acknowledged.length
  await eventually(() => Promise.resolve(acknowledged.length > before + 100))
  end.abort()
  await Promise.all(writers)

  nodes.startNode(leader)
  await nodes.ready(leader)
  const values = await Promise.all(acknowledged.map((key) => nodes.ask(leader, 'GET', `/kv/${key}`)))
  expect(values.map(({ text }) => text)).toEqual(acknowledged)
  await allEqual(nodes, [1, 2, 3])
})

test('all nodes are killed at once, and what was acknowledged is there when they start again', async () => {
  const nodes = await Processes.start(3)
  await nodes.ask(1, 'PUT', '/kv/a', 'kept')
  await Promise.all([1, 2, 3].map((id) => nodes.process(id).kill()))
  for (const id of [1, 2, 3]) nodes.startNode(id)
  await nodes.ready(2)
  expect((await nodes.ask(2, 'GET', '/kv/a')).text).toBe('kept')
})

test('a cluster that is started again on other addresses finds itself there, whatever its log says', async () => {
  const nodes = await Processes.start(3, 3)
  const ids = [1, 2, 3]
  await nodes.ask(1, 'PUT', '/kv/a', 'kept')
  // Nor does it matter that the log was told wrong ones since: the last of them may not be on every disk.
  for (const id of ids)
    await nodes.ask(1, 'POST', '/members?timeout=3000', JSON.stringify({ id, address: `127.0.0.1:${id}` }))
  await Promise.all(ids.map((id) => nodes.process(id).kill()))
  const peers = ids.map((id) => `${id}=${nodes.raft(id + 3)}`).join(',')
  for (const id of ids) nodes.startNode(id, '--peers', peers)
  await nodes.ready(2)
  expect((await nodes.ask(2, 'GET', '/kv/a')).text).toBe('kept')
  // Each says how to set the others right, and then that holds.
  await eventually(() => Promise.resolve(nodes.process(1).output.includes(`members add 1 ${nodes.raft(4)}`)))
  const moved = JSON.stringify({ id: 1, address: nodes.raft(4) })
  expect((await nodes.ask(2, 'POST', '/members', moved)).text).toContain(nodes.raft(4))
})

test('a node ends soon, also if somebody who listens to its events never answers', async () => {
  const nodes = await Processes.start(1)
  const listener = connect(nodes.http(1), '127.0.0.1')
  onTestFinished(() => void listener.destroy())
  const key = Buffer.alloc(16).toString('base64')
  listener.write(
    `GET /events HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${key}\r\n\r\n`,
  )
  await once(listener, 'data')
  const begin = performance.now()
  nodes.process(1).child.kill('SIGTERM')
  await nodes.process(1).ended
  // It waited for half a minute.
  expect(performance.now() - begin).toBeLessThan(10_000)
})

test('a node that finds nobody says whom it looks for, and where', async () => {
  const nodes = await Processes.start(3)
  await Promise.all([1, 2, 3].map((id) => nodes.process(id).kill()))
  const alone = nodes.startNode(1)
  await eventually(() => Promise.resolve(alone.output.includes(`node 2 at ${nodes.raft(2)}, node 3 at`)))
})

test('a node that was removed says so, and does not pass off what it remembers as how things are', async () => {
  const nodes = await Processes.start(3)
  const leader = await nodes.leader(1)
  const [gone, stays] = [(leader % 3) + 1, ((leader + 1) % 3) + 1]
  const removed = await nodes.ask(gone, 'DELETE', `/members/${gone}`)
  expect(removed.status).toBe(200)
  expect(JSON.parse(removed.text)).toMatchObject({ changed: true, members: [{}, {}] })
  await eventually(async () => (await nodes.ask(gone, 'GET', '/ready')).status === 503)
  for (const path of ['/members', '/kv/a']) {
    const { status, text } = await nodes.ask(gone, 'GET', path)
    expect([status, text]).toEqual([503, expect.stringContaining('ERR_NO_MEMBER')])
  }
  expect((await nodes.ask(gone, 'GET', '/status')).status).toBe(200)
  expect((await nodes.ask(stays, 'PUT', '/kv/a', 'x')).status).toBe(201)
})

test('a node whose disk was wiped is turned away, and its place is taken by one with a new id', async () => {
  const nodes = await Processes.start(3, 1)
  await nodes.ask(1, 'PUT', '/kv/a', 'kept')
  const victim = ((await nodes.leader(1)) % 3) + 1
  const witness = (victim % 3) + 1
  await nodes.process(victim).kill()
  rmSync(nodes.data(victim), { recursive: true })
  const wiped = nodes.startNode(victim)
  expect(await wiped.ended).toBe(1)
  expect(wiped.output).toContain('ERR_LOG_LOST')

  const removed = await nodes.ask(witness, 'DELETE', `/members/${victim}`)
  expect(removed.status).toBe(200)
  nodes.startNode(4, '--join')
  const joining = JSON.stringify({ id: 4, address: nodes.raft(4) })
  const added = await nodes.ask(witness, 'POST', '/members', joining)
  expect([added.status, added.text]).toEqual([200, expect.stringContaining('"id":4')])
  await nodes.ready(4)
  expect((await nodes.ask(4, 'GET', '/kv/a')).text).toBe('kept')
})

test('a node that joins a large cluster says once where clients reach it, and not until it has caught up', async () => {
  const nodes = await Processes.start(1, 1)
  const value = Buffer.alloc(2 ** 20, 'x')
  for (let i = 0; i < 20; i++) await nodes.ask(1, 'PUT', `/kv/large-${i}`, value)
  const lastIndex = async (): Promise<number> =>
    Number((await nodes.ask(1, 'GET', '/status')).json['lastIndex'])
  const before = await lastIndex()

  nodes.startNode(2, '--join')
  const joining = JSON.stringify({ id: 2, address: nodes.raft(2) })
  expect((await nodes.ask(1, 'POST', '/members', joining)).status).toBe(200)
  await nodes.ready(2)

  // A learner, a voter, the end of a joint configuration, perhaps a leader's first entry, and one that tells the address.
  expect((await lastIndex()) - before).toBeLessThanOrEqual(6)
})

test('a node whose disk was wiped cannot make a majority that has not seen what was acknowledged', async () => {
  const nodes = await Processes.start(3)
  await nodes.ask(1, 'PUT', '/kv/a', 'old')
  const leader = await nodes.leader(1)
  const [late, wiped] = [1, 2, 3].filter((id) => id !== leader) as [number, number]
  await eventually(async () => (await nodes.ask(late, 'GET', '/kv/a?consistency=local')).text === 'old')
  // With the next heartbeat it is written down who takes part.
  await new Promise((resolve) => setTimeout(resolve, 300))
  await nodes.process(late).kill()
  expect((await nodes.ask(leader, 'PUT', '/kv/a', 'new')).status).toBe(200)
  await Promise.all([leader, wiped].map((id) => nodes.process(id).kill()))
  rmSync(nodes.data(wiped), { recursive: true })

  nodes.startNode(late)
  const again = nodes.startNode(wiped)
  expect(await again.ended).toBe(1)
  expect(again.output).toContain('ERR_LOG_LOST')
  nodes.startNode(leader)
  await nodes.ready(late)
  expect((await nodes.ask(late, 'GET', '/kv/a')).text).toBe('new')
})

test('without a majority a write is refused with 503 or left open with 504, and old data can still be read locally', async () => {
  const nodes = await Processes.start(3)
  await nodes.ask(1, 'PUT', '/kv/a', '1')
  await eventually(async () => (await nodes.ask(1, 'GET', '/kv/a?consistency=local')).text === '1')
  await Promise.all([2, 3].map((id) => nodes.process(id).kill()))
  const put = await nodes.ask(1, 'PUT', '/kv/a?timeout=1500', '2')
  expect([503, 504]).toContain(put.status)
  expect(put.json['applied']).toBe(put.status === 503 ? 'no' : 'unknown')
  await eventually(async () => (await nodes.ask(1, 'GET', '/ready')).status === 503)
  const later = await nodes.ask(1, 'PUT', '/kv/a?timeout=200', '3')
  expect([later.status, later.headers['retry-after'], later.json['code']]).toEqual([503, '1', 'ERR_REFUSED'])
  const read = await nodes.ask(1, 'GET', '/kv/a?timeout=200')
  expect([read.status, read.json['reason']]).toEqual([503, 'given-up'])
  expect(read.json['fix']).toBe('Try again, with a longer `timeout`')
  const begin = performance.now()
  expect((await nodes.ask(1, 'DELETE', '/members/2?timeout=200')).status).toBe(503)
  // It took a second more to find out who belongs to the cluster.
  expect(performance.now() - begin).toBeLessThan(1200)
  expect((await nodes.ask(1, 'GET', '/kv/a?consistency=local')).text).toBe('1')
})

test('a leader that is asked to end hands over first, and answers who waits', async () => {
  const nodes = await Processes.start(3)
  const leader = await nodes.leader(1)
  const other = (leader % 3) + 1
  const { term } = (await nodes.ask(other, 'GET', '/status')).json
  const statuses: (number | 'no answer')[] = []
  const writers = Array.from({ length: 8 }, async (_, writer) => {
    for (let i = 0; statuses.at(-1) !== 'no answer'; i++) {
      const put = nodes.ask(leader, 'PUT', `/kv/${writer}-${i}`, 'x')
      statuses.push(await put.then(({ status }) => status).catch(() => 'no answer' as const))
    }
  })
  await eventually(() => Promise.resolve(statuses.length > 50))
  expect(await nodes.process(leader).kill('SIGTERM')).toBe(0)
  await Promise.all(writers)
  // Nothing that was taken is left open: it is done, or refused.
  expect(new Set(statuses)).not.toContain(504)
  expect(statuses.filter((status) => status === 201).length).toBeGreaterThan(50)
  const now = await nodes.leader(other)
  expect(now).not.toBe(leader)
  expect((await nodes.ask(other, 'GET', '/status')).json['term']).toBe((term as number) + 1)
})

test('a port that is in use, and a folder that is in use, are told in one line and exit code 2', async () => {
  const nodes = await Processes.start(1)
  const blocker = createServer()
  await new Promise<void>((resolve) => blocker.listen(0, '127.0.0.1', resolve))
  const { port } = blocker.address() as { port: number }
  const start = (http: number, raft: number, data: string) =>
    run('start', '--id', '1', '--peers', `1=127.0.0.1:${raft}`, '--http', `127.0.0.1:${http}`, '--data', data)
  const [http, raft, folder] = await Promise.all([
    start(port, nodes.http(1), `${nodes.data(1)}-a`),
    start(nodes.http(1), port, `${nodes.data(1)}-b`),
    start(port, port, nodes.data(1)),
  ])
  blocker.close()
  expect([http.code, http.output]).toEqual([2, expect.stringContaining('EADDRINUSE')])
  expect([raft.code, raft.output]).toEqual([2, expect.stringContaining('ERR_TRANSPORT_LISTEN')])
  expect([folder.code, folder.output]).toEqual([2, expect.stringContaining('ERR_WAL_LOCKED')])
  expect((await ask(nodes.http(1), 'GET', '/ready')).status).toBe(200)
})
