import { setImmediate } from 'node:timers/promises'
import { bootstrapBatch, MemStorage, type PeerMessage, type Transport, type WriteBatch } from 'quorate-raft'
import type { TcpTransport } from 'quorate-raft/tcp'
import { assertPersisted } from 'quorate-raft/testing'
import type { WalStorage } from 'quorate-raft/wal'
import { expect, onTestFinished, test, vi } from 'vitest'
import { encode, Machine } from '../machine.ts'
import { Replica } from '../replica.ts'

type Handlers = Parameters<Transport['start']>[1]

function createStorage(): WalStorage {
  const storage = new MemStorage()
  const batch = bootstrapBatch({ voters: [1, 2, 3] })
  storage.append({ ...batch, snapshot: { ...batch.snapshot, data: new Machine().snapshot() } })
  return Object.assign(storage, {
    // The write is visible only when it completes, so that `assertPersisted` detects a missing `await`.
    async write(written: WriteBatch) {
      await Promise.resolve()
      storage.append(written)
    },
    writeSnapshot: storage.createSnapshot.bind(storage),
  }) as unknown as WalStorage
}

/** Starts three replicas in memory, with a virtual clock. A snapshot takes a second to arrive. */
async function startReplicas(onError = (error: unknown): void => expect.unreachable(String(error))) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const log = vi.spyOn(console, 'log').mockReturnValue()
  onTestFinished(() => log.mockRestore())
  const handlers = new Map<number, Handlers>()
  const storages = new Map([1, 2, 3].map((id) => [id, createStorage()]))
  const disconnected = new Set<number>()
  const snapshots: PeerMessage[] = []

  function deliver(message: PeerMessage): void {
    const { type, from, to } = message
    const isLost = disconnected.has(from) || disconnected.has(to)
    if (!isLost) handlers.get(to)!.receive(message)
    if (type !== 'MsgSnap') return
    snapshots.push(message)
    handlers.get(from)!.snapshotSent(to, isLost ? 'failure' : 'finish')
  }

  const transport = {
    start: (id: number, handler: Handlers) => handlers.set(id, handler),
    send(messages: PeerMessage[]) {
      for (const message of messages) {
        assertPersisted(storages.get(message.from)!, message)
        if (message.type === 'MsgSnap') setTimeout(() => deliver(message), 1000)
        else deliver(message)
      }
    },
    releasePeer() {},
  } as unknown as TcpTransport
  const create = (id: number) => new Replica(id, storages.get(id)!, transport, onError)
  const replicas = [create(1), create(2), create(3)] as const
  const [leader, , follower] = replicas

  async function tick(count: number, writesPerTick = 0): Promise<void> {
    const command = encode({ type: 'set', key: 'load', value: '' })
    for (let i = 0; i < count; i++) {
      for (let j = 0; j < writesPerTick; j++) leader.raw.propose(command)
      vi.advanceTimersByTime(100)
      while (replicas.some(({ raw }) => raw.hasReady())) await setImmediate()
    }
  }

  /** Returns the result or the error of a request. */
  async function outcomeOf(request: Promise<unknown>, ticks = 31): Promise<unknown> {
    const outcome = request.catch((error: unknown) => error)
    await tick(ticks)
    return outcome
  }

  for (const replica of replicas) await replica.start()
  leader.raw.campaign()
  await tick(1)
  return { leader, follower, storages, disconnected, snapshots, tick, outcomeOf }
}

test('the log is bounded while a follower is down, and one slow snapshot suffices under load', async () => {
  const { leader, follower, disconnected, snapshots, tick } = await startReplicas()
  disconnected.add(3)
  await tick(39, 500)
  expect(leader.raw.status().firstIndex).toBe(3)
  await tick(2, 500)
  expect(leader.raw.status().firstIndex).toBeGreaterThan(20_000)

  disconnected.clear()
  await tick(40, 100)
  expect(snapshots).toHaveLength(1)
  expect(follower.raw.status().applied).toBe(leader.raw.status().applied)
})

test.each(['write', 'tick'])('a replica reports a failed %s to its caller once', async (step) => {
  const onError = vi.fn<(error: unknown) => void>()
  const { leader, storages } = await startReplicas(onError)
  const error = new Error('injected')
  const fail = (): never => {
    throw error
  }
  if (step === 'write') storages.get(1)!.write = fail
  else leader.raw.tick = fail

  for (let i = 0; i < 3; i++) {
    vi.advanceTimersByTime(100)
    await setImmediate()
  }
  expect(onError.mock.calls).toEqual([[error]])
})

test('each forwarded command returns its own result', async () => {
  const { follower, outcomeOf } = await startReplicas()
  const results = Promise.all(['a', 'b', null].map((value) => follower.set('key', value)))
  expect(await outcomeOf(results)).toEqual([undefined, 'a', 'b'])
})

test('a read fails with 503 when its leader steps down', async () => {
  const { leader, disconnected, outcomeOf } = await startReplicas()
  disconnected.add(1)
  expect(await outcomeOf(leader.get('key'))).toMatchObject({ status: 503 })
})

test.each([
  { knows: true, status: 503 },
  { knows: false, status: 504 },
])('a write to a removed node has no effect (knows of its removal: $knows)', async ({ knows, status }) => {
  const { leader, follower, disconnected, outcomeOf } = await startReplicas()
  if (!knows) disconnected.add(3)
  expect(await outcomeOf(leader.changeMember('RemoveNode', 3, null), 1)).toBeUndefined()
  disconnected.clear()

  expect(await outcomeOf(follower.set('key', 'value'))).toMatchObject({ status })
  expect(leader.machine.values.has('key')).toBe(false)
})
