import { rmSync } from 'node:fs'
import { connect } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { bundleProgram } from '../../../test/support/bundle.ts'
import { checkLinearizability, HistoryRecorder } from '../../../tools/chaos/linearizability/index.ts'
import { pollOptions, startCluster } from './cluster.ts'

const program = bundleProgram(new URL('../main.ts', import.meta.url))

test('the history is linearizable through kills, snapshots and the replacement of a node', async () => {
  const { nodes, run, running, directory, address, send, status, leader } = await startCluster(
    program,
    [1, 2, 3],
  )
  const history = new HistoryRecorder()
  let count = 0
  // The keys change over time, so that the final reads also check values that only a snapshot has.
  const currentKey = () => `k${Math.floor(count / 100)}`

  /** Returns whether the operation has succeeded. */
  async function operate(id: number, kind: 'read' | 'write', key = currentKey()): Promise<boolean> {
    const client = `${count++}`
    const isRead = kind === 'read'
    const operation = history.invoke(
      isRead ? { client, key, kind } : { client, key, kind, input: client },
      performance.now(),
    )
    const reply = await send(id, isRead ? 'GET' : 'PUT', `/keys/${key}`, isRead ? null : client).catch(
      () => null,
    )
    if (reply?.status === 503) operation.fail(performance.now())
    if (reply === null || reply.status === 503 || reply.status === 504) return false
    expect(isRead ? [200, 404] : [204]).toContain(reply.status)
    const value = reply.status === 200 ? reply.text : null
    operation.complete(performance.now(), isRead ? value : undefined)
    return true
  }

  async function writeUntilCompacted(index: number): Promise<void> {
    const id = await leader()
    while ((await status(id)).firstIndex <= index)
      await Promise.all(Array.from({ length: 25 }, () => operate(id, 'write')))
  }

  async function readEverywhere(keys = [currentKey()]): Promise<void> {
    for (const id of running()) {
      await Promise.all(
        keys.map((key) => expect.poll(() => operate(id, 'read', key), pollOptions).toBe(true)),
      )
    }
  }

  const change = async (method: string, path: string, body?: string) =>
    (await send(await leader(), method, path, body)).status

  const load = { isRunning: true }
  onTestFinished(() => void (load.isRunning = false))
  const clients = [1, 2, 3, 4].flatMap((id) =>
    (['read', 'write'] as const).map(async (kind) => {
      while (load.isRunning) {
        const hasSucceeded = nodes.get(id) !== undefined && (await operate(id, kind))
        await setTimeout(hasSucceeded ? 15 : 100)
      }
    }),
  )
  for (const id of running()) await expect.poll(() => operate(id, 'write'), pollOptions).toBe(true)

  // The leader is killed, and the entries that it needs are compacted. That takes a second election,
  // because a leader keeps the entries of its own term for a follower that has not responded.
  const first = await leader()
  await nodes.kill(first)
  const successor = await leader()
  const missed = (await status(successor)).lastIndex + 1
  await expect.poll(() => operate(successor, 'write'), pollOptions).toBe(true)
  await nodes.kill(successor)
  nodes.start(successor)
  await writeUntilCompacted(missed)
  nodes.start(first)
  await readEverywhere()

  // A follower stops responding with its connections open, and then loses its directory.
  const second = await leader()
  const lost = running().find((id) => id !== first && id !== second)!
  nodes.get(lost)!.child.kill(process.platform === 'win32' ? 'SIGKILL' : 'SIGSTOP')
  expect((await send(second, 'DELETE', `/members/${first}`)).status).toBeOneOf([409, 421, 503])
  await nodes.kill(lost)
  rmSync(directory(lost), { recursive: true })
  expect(await run('start', lost).result()).toMatchObject({
    code: 1,
    error: expect.stringContaining('new ID') as string,
  })

  // Its replacement receives a snapshot that does not list it.
  await expect.poll(() => change('PUT', '/members/4', address(4)), pollOptions).toBeOneOf([204, 409])
  expect(await change('PUT', '/voters/4')).toBe(503)
  expect(await run('init', 4, ...[1, 2, 3].map(address)).exited).toBe(0)
  nodes.start(4)
  await expect.poll(() => change('PUT', '/voters/4'), pollOptions).toBe(204)
  await expect.poll(() => change('DELETE', `/members/${lost}`), pollOptions).toBe(204)

  // All are killed right after a snapshot, which is then the only record of the replacement.
  await writeUntilCompacted((await status(await leader())).lastIndex)
  const voters = running()
  await nodes.killAll()
  nodes.start(...voters)
  await readEverywhere()
  expect((await status(4)).confState.voters).toEqual(voters)
  expect(await change('PUT', `/members/${lost}`, address(lost))).toBe(409)

  // The leader removes itself, and clients go on calling it.
  const removed = await leader()
  await expect.poll(() => change('DELETE', `/members/${removed}`), pollOptions).toBe(204)
  await expect.poll(async () => (await status(removed)).role, pollOptions).toBe('follower')
  expect(await operate(removed, 'read')).toBe(false)
  load.isRunning = false
  await nodes.kill(removed)
  await leader()
  await readEverywhere([...new Set(history.operations().map(({ key }) => key))])
  await Promise.all(clients)

  expect(checkLinearizability(history.operations())).toMatchObject({
    verdict: 'linearizable',
    violations: [],
  })
  expect(nodes.all.filter(({ child }) => child.exitCode !== null)).toEqual([])
})

test('a node refuses invalid requests, and restarts after a kill between a snapshot and the next write', async () => {
  const { nodes, run, address, httpPort, send, status, leader } = await startCluster(program, [1])
  connect(httpPort(1), '127.0.0.1')
    .end('PUT /keys/a HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\nhalf')
    .resume()
  for (const [expected, method, path, body] of [
    [204, 'PUT', '/keys/__proto__', 'x'.repeat(65_536)],
    [413, 'PUT', '/keys/a', 'x'.repeat(65_537)],
    [413, 'PUT', '/keys/a', new Uint8Array(17 * 2 ** 20)],
    [400, 'PUT', '/keys/a', Uint8Array.of(0xff)],
    [404, 'GET', '/keys/a'],
    [400, 'GET', '/keys/%'],
    [404, 'GET', '//'],
    [400, 'PUT', '/members/0', '127.0.0.1:1'],
    [400, 'PUT', '/members/2', 'no port'],
    [409, 'PUT', '/members/1', '127.0.0.1:1'],
    [404, 'PUT', '/voters/2'],
    [404, 'DELETE', '/members/2'],
    [409, 'DELETE', '/members/1'],
  ] as const)
    expect(await send(1, method, path, body), `${method} ${path}`).toMatchObject({ status: expected })

  // The snapshot is due at exactly the last of these writes.
  for (let left = 501 - (await status(1)).lastIndex; left > 0; left -= 25)
    await Promise.all(Array.from({ length: Math.min(left, 25) }, () => send(1, 'PUT', '/keys/a', 'kept')))
  await expect.poll(async () => (await status(1)).firstIndex, pollOptions).toBe(402)
  await nodes.kill(1)
  expect((await run('init', 1, address(1)).result()).error).toContain('is already initialized')
  nodes.start(1)
  await leader()
  expect(await status(1)).toMatchObject({ firstIndex: 2 })
  expect(await send(1, 'GET', '/keys/a')).toEqual({ status: 200, text: 'kept' })
  expect(await send(1, 'POST', '/keys/a', 'new')).toEqual({ status: 200, text: 'kept' })
  expect(await nodes.get(1)!.kill('SIGTERM')).toBe(0)
})

test('nodes that disagree on the initial voters refuse each other', async () => {
  const { nodes, run, address } = await startCluster(program, [1])
  expect(await run('init', 2).exited).toBe(2)
  expect(await run('init', 2, address(1), address(2)).exited).toBe(0)
  nodes.start(2)
  await expect.poll(() => nodes.get(2)!.output, pollOptions).toContain('Node 2 is in cluster')
})
