/** A node whose state machine takes long to restore a snapshot: what it has written is durable all the same, and it is a member like any other. */

import { MemStorage, RaftNode, type Snapshot, type SnapshotStore, type WriteBatch } from 'quorate'
import { MemTransport } from 'quorate/testing'
import { afterEach, expect, test } from 'vitest'
import { encodeAnswer } from '../../src/node/questions.ts'
import { DriverCluster } from '../support/driver-cluster.ts'
import { type RegisterCommand, RegisterMachine } from '../support/register-machine.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

/** Restores when it is let, but for the first times. */
class SlowMachine extends RegisterMachine {
  begun = 0
  readonly #free: number
  go: () => void = () => {}
  readonly #gate = new Promise<void>((resolve) => (this.go = resolve))

  constructor(free: number) {
    super()
    this.#free = free
  }

  async restoreFrom(snapshot: AsyncIterable<Uint8Array>): Promise<void> {
    if (++this.begun > this.#free) await this.#gate
    const pieces: Uint8Array[] = []
    for await (const piece of snapshot) pieces.push(piece)
    this.restore(Buffer.concat(pieces))
  }
}

/** A disk that fails when a test wants it to. */
class FailingStorage extends MemStorage {
  isFailing = false

  override append(batch: WriteBatch): void {
    if (this.isFailing) throw new Error('EIO')
    super.append(batch)
  }
}

/** Keeps what it is told to keep, and nothing else. */
class StrictStore implements SnapshotStore {
  readonly held = new Map<string, Uint8Array>()
  #count = 0

  async save(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<Uint8Array> {
    const pieces: Uint8Array[] = []
    for await (const piece of chunks) pieces.push(piece.slice())
    const name = `snapshot ${++this.#count}`
    this.held.set(name, Buffer.concat(pieces))
    return new TextEncoder().encode(name)
  }

  size(ref: Uint8Array): number {
    return this.#find(ref).length
  }

  async *read(ref: Uint8Array): AsyncGenerator<Uint8Array> {
    yield await Promise.resolve(this.#find(ref))
  }

  async receive(snapshot: Snapshot, chunks: AsyncIterable<Uint8Array>): Promise<Snapshot> {
    return { ...snapshot, data: await this.save(chunks) }
  }

  retain(refs: readonly Uint8Array[]): Promise<void> {
    const names = new Set(refs.map((ref) => new TextDecoder().decode(ref)))
    for (const name of this.held.keys()) if (!names.has(name)) this.held.delete(name)
    return Promise.resolve()
  }

  #find(ref: Uint8Array): Uint8Array {
    const found = this.held.get(new TextDecoder().decode(ref))
    if (found === undefined) throw new Error('it was not kept')
    return found
  }
}

// Broken: its votes and acknowledgements waited until the state machine was done, and so did everybody else.
test('votes, and acknowledges entries, so that the group has a leader meanwhile', async () => {
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 10, trailingEntries: 0 } })
  await cluster.remove(3)
  const before = await cluster.leader()
  for (let i = 0; i < 50; i++) await before.propose({ add: 1, to: 'x' })
  // What it had when it was stopped it has at once.
  const machine = new SlowMachine(1)
  const late = await cluster.add(3, { stateMachine: machine })
  await expect.poll(() => machine.begun).toBe(2)

  const gone = await cluster.leader([1, 2])
  await cluster.remove(gone.id)
  const other = cluster.node(3 - gone.id)
  expect(await other.propose({ add: 1, to: 'x' })).toMatchObject({ result: 51 })
  expect(machine.restores).toBe(1)

  machine.go()
  expect(await late.read('x')).toBe(51)
})

// Broken: the store was told that only the one was needed that was just restored, and the node never started again.
test('keeps the snapshots that come meanwhile', async () => {
  cluster = await DriverCluster.start(1)
  const donor = cluster.node(1)
  const sender = new MemTransport(cluster.network, new StrictStore())
  const unknown = {
    receive() {},
    unreachable() {},
    snapshotSent() {},
    handleRequest: () => Promise.resolve(encodeAnswer(false)),
  }
  await sender.start(9, unknown)
  const machine = new SlowMachine(0)
  const [storage, store] = [new MemStorage(), new StrictStore()]
  const options = {
    id: 4,
    storage,
    transport: new MemTransport(cluster.network, store),
    snapshotStore: store,
  }
  const node = await RaftNode.start<RegisterCommand, number, string, number>({
    ...options,
    stateMachine: machine,
  })
  const send = async (): Promise<void> => {
    await donor.propose({ add: 1, to: 'x' })
    await donor.snapshot()
    const made = (cluster.storages.get(1) as MemStorage).snapshot() as Snapshot
    const data = await sender.snapshotStore!.save([made.data])
    const snapshot = { ...made, data, confState: { ...made.confState, learners: [4] } }
    const message = {
      type: 'MsgSnap',
      from: 9,
      to: 4,
      term: 7,
      session: null,
      snapshot,
    } as const
    await expect
      .poll(() => {
        sender.send([message])
        return (storage.snapshot() as Snapshot).index
      })
      .toBe(made.index)
  }
  await send()
  await expect.poll(() => machine.begun).toBe(1)
  await send()
  await send()

  machine.go()
  await expect.poll(() => node.read('x', { consistency: 'local' })).toBe(3)
  await node.stop()
  await sender.stop()
})

test('is waited for by who stops the node, also if a later write has failed', async () => {
  const storage = new FailingStorage()
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 10, trailingEntries: 0 } }, (id) =>
    id === 3 ? storage : new MemStorage(),
  )
  await cluster.remove(3)
  const leader = await cluster.leader()
  for (let i = 0; i < 50; i++) await leader.propose({ add: 1, to: 'x' })
  const machine = new SlowMachine(1)
  const late = await cluster.add(3, { stateMachine: machine })
  await expect.poll(() => machine.begun).toBe(2)

  storage.isFailing = true
  void leader.propose({ add: 1, to: 'x' }).catch(() => null)
  await expect(late.stopped).rejects.toThrow(/EIO/)
  // Twice, since who is told that something is unfinished asks again.
  for (let i = 0; i < 2; i++)
    await expect(late.stop({ writeTimeoutMs: 50 })).rejects.toMatchObject({ code: 'ERR_SHUTDOWN_TIMEOUT' })
  machine.go()
  await late.stop()
  expect(machine.restores).toBe(2)
})
