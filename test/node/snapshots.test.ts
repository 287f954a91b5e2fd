import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MemStorage, type MsgSnap, type PeerMessage, type Snapshot, StateMachineError } from 'quorate'
import { MemTransport } from 'quorate/testing'
import { FileSnapshotStore } from 'quorate/wal'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'
import { type RegisterCommand, RegisterMachine } from '../support/register-machine.ts'
import { systemError, WalDisk } from '../support/wal-disk.ts'

/** A state machine whose snapshot has so many bytes. */
function large(bytes: number) {
  let value = 0
  return {
    apply: (command: RegisterCommand) => (value += 'add' in command ? command.add : 0),
    query: () => value,
    snapshot: () => new Uint8Array(bytes),
    restore: () => {},
  }
}

let cluster: DriverCluster
afterEach(() => cluster.stop())

test('a node makes snapshots by itself, and its log stays short', async () => {
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 50, trailingEntries: 10 } })
  for (let i = 0; i < 300; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  for (const id of [1, 2, 3]) {
    const { firstIndex, lastIndex } = cluster.node(id).status()
    expect(firstIndex).toBeGreaterThan(200)
    expect(lastIndex - firstIndex).toBeLessThan(10 + 2 * 50 + 10)
  }
})

test('also after so many bytes', async () => {
  cluster = await DriverCluster.start(1, { snapshots: { everyBytes: 500, trailingEntries: 0 } })
  for (let i = 0; i < 60; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  expect(cluster.node(1).status().firstIndex).toBeGreaterThan(20)
})

test('of large entries fewer stay behind it, so that the log is short in bytes too', async () => {
  cluster = await DriverCluster.start(1, { snapshots: { everyBytes: 400_000, minRatio: 0 } })
  for (let i = 0; i < 60; i++) await cluster.node(1).propose({ add: 1, to: 'x'.repeat(20_000) })
  const { firstIndex, lastIndex } = cluster.node(1).status()
  // 20 between two snapshots, a quarter of that behind the last one.
  expect(lastIndex - firstIndex).toBeLessThan(20 + 5 + 5)
})

test('a group can get a store for them later, and then not do without it', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-store-'))
  try {
    cluster = await DriverCluster.start(1)
    await cluster.node(1).propose({ add: 1, to: 'x' })
    await cluster.node(1).snapshot()
    await cluster.remove(1)
    const snapshotStore = await FileSnapshotStore.open({ directory })
    const node = await cluster.add(1, { snapshotStore })
    expect(await node.read('x')).toBe(1)
    // One that can be sent from the store is made at once.
    const storage = cluster.storages.get(1) as MemStorage
    await expect.poll(() => (storage.snapshot() as Snapshot).data).toHaveLength(40)
    await cluster.remove(1)
    await expect(cluster.add(1)).rejects.toMatchObject({ option: 'snapshotStore' })
  } finally {
    rmSync(directory, { recursive: true })
  }
})

// Broken: until all had one, who was behind could not catch up, and the group had no node to spare.
test.each([
  ['the leader', 1],
  ['the joiner', 2],
])('while only %s has a store, snapshots reach the others all the same', async (_, owner) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-store-'))
  try {
    const snapshotStore = await FileSnapshotStore.open({ directory })
    const storeOf = (id: number) => (id === owner ? { snapshotStore } : {})
    cluster = await DriverCluster.start(1, { snapshots: { everyEntries: 10, trailingEntries: 0 } })
    await cluster.remove(1)
    const leader = await cluster.add(1, storeOf(1))
    for (let i = 0; i < 30; i++) await leader.propose({ add: 1, to: 'x' })
    await expect.poll(() => leader.status().firstIndex).toBeGreaterThan(10)
    const joiner = await cluster.add(2, storeOf(2))
    await leader.changeMembership({ add: 2, as: 'learner' })
    await expect.poll(() => joiner.read('x', { consistency: 'local' })).toBe(30)
    expect(cluster.machine(2).restores).toBe(1)
    // Who has one makes a snapshot that can be sent from it, as soon as there is anything new.
    await leader.propose({ add: 1, to: 'x' })
    const storage = cluster.storages.get(owner) as MemStorage
    await expect.poll(() => (storage.snapshot() as Snapshot).data).toHaveLength(40)
  } finally {
    rmSync(directory, { recursive: true })
  }
})

test('but not for little: a large state is written again only when the log has grown in proportion to it', async () => {
  cluster = await DriverCluster.start(1, {
    snapshots: { everyEntries: 10, trailingEntries: 0, minRatio: 0.5 },
    stateMachine: large(20_000),
  })
  let taken = 0
  const count = () => cluster.node(1).on('snapshotTaken', () => taken++)
  const propose = async (times: number) => {
    for (let i = 0; i < times; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  }
  count()
  // Some 50 bytes each, beside a first snapshot of 20,000: about 200 of them make the next one.
  await propose(100)
  expect(taken).toBe(0)
  await propose(150)
  await expect.poll(() => taken).toBe(1)
  // The size is known after a restart, too.
  await cluster.remove(1)
  await cluster.add(1)
  count()
  await propose(50)
  expect(taken).toBe(1)
})

test('never by itself if that is switched off, but when it is asked to', async () => {
  cluster = await DriverCluster.start(1, { snapshots: false })
  for (let i = 0; i < 60; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  expect(cluster.node(1).status().firstIndex).toBe(2)
  const taken = await cluster.node(1).snapshot()
  expect(taken?.index).toBe(cluster.node(1).status().applied)
  expect(await cluster.node(1).snapshot()).toMatchObject({ index: taken?.index })
})

test('who is too far behind for the log gets a snapshot, and its state is right (§7)', async () => {
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 20, trailingEntries: 0 } })
  const [late] = await cluster.followers()
  cluster.network.isolate(late!.id)
  const leader = await cluster.leader([1, 2, 3].filter((id) => id !== late!.id))
  for (let i = 0; i < 100; i++) await leader.propose({ add: 1, to: 'x' })
  const installed = new Promise((resolve) => late!.once('snapshotInstalled', resolve))
  cluster.network.heal()
  await installed
  expect(await late!.read('x')).toBe(100)
  expect(cluster.machine(late!.id).restores).toBeGreaterThan(0)
})

test('a restart begins with the newest snapshot and applies what follows it', async () => {
  cluster = await DriverCluster.start(1, { snapshots: { everyEntries: 40, trailingEntries: 5 } })
  for (let i = 0; i < 100; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  const { applied } = cluster.node(1).status()
  await cluster.remove(1)
  await cluster.add(1)
  await cluster.node(1).waitForApplied(applied)
  expect(cluster.machine(1).values.get('x')).toBe(100)
  expect(cluster.machine(1).applies).toBeLessThan(60)
})

test('a state machine that gives its snapshot in pieces goes on while they are written', async () => {
  const storage = new MemStorage()
  cluster = await DriverCluster.start(1, { snapshots: false })
  await cluster.remove(1)
  const text = new TextEncoder()
  let value = 0
  const pieces = {
    apply: (command: { add: number }) => (value += command.add),
    query: () => value,
    async *snapshot() {
      for (const digit of `${value}`.padStart(8, '0')) {
        await new Promise((resolve) => setTimeout(resolve, 5))
        yield text.encode(digit)
      }
    },
    restore: () => {
      throw new Error('not this one')
    },
    async restoreFrom(chunks: AsyncIterable<Uint8Array>) {
      let digits = ''
      for await (const chunk of chunks) digits += new TextDecoder().decode(chunk)
      value = Number(digits)
    },
  }
  // The pieces have to be of the state of the moment at which they are asked for.
  const frozen = { ...pieces, snapshot: () => frozenAt(value) }
  async function* frozenAt(then: number): AsyncGenerator<Uint8Array> {
    for (const digit of `${then}`.padStart(8, '0')) {
      await new Promise((resolve) => setTimeout(resolve, 5))
      yield text.encode(digit)
    }
  }
  const node = await cluster.add(1, { stateMachine: frozen as never, storage })
  await node.propose({ add: 41, to: 'x' })
  const taking = node.snapshot()
  await node.propose({ add: 1, to: 'x' })
  const taken = await taking
  await cluster.remove(1)
  value = -1
  const again = await cluster.add(1, { stateMachine: frozen as never, storage })
  await again.waitForApplied((taken?.index ?? 0) + 1)
  expect(value).toBe(42)
})

test.each(['throws', 'gives what are no bytes'])(
  'a state machine that %s in the middle of its snapshot is to blame, and the node stops',
  async (what) => {
    cluster = await DriverCluster.start(1)
    await cluster.node(1).propose({ add: 1, to: 'x' })
    cluster.machine(1).snapshot = function* () {
      yield new Uint8Array(3)
      if (what === 'throws') throw new TypeError('lazy')
      yield 'text' as never
    } as unknown as () => Uint8Array
    await expect(cluster.node(1).snapshot()).rejects.toMatchObject({ code: 'ERR_STATE_MACHINE' })
    await expect(cluster.node(1).stopped).rejects.toThrow(StateMachineError)
  },
)

test('a snapshot that is overtaken by one of the leader while it is written is given up, and the node goes on', async () => {
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 20, trailingEntries: 0 } })
  const [late] = await cluster.followers()
  const { id } = late!
  await cluster.remove(id)
  const machine = new RegisterMachine()
  let release = (): void => {}
  const held = new Promise<void>((resolve) => (release = resolve))
  const slow = {
    apply: (command: RegisterCommand) => machine.apply(command),
    query: (name: string) => machine.query(name),
    restore: (bytes: Uint8Array) => machine.restore(bytes),
    async *snapshot() {
      const bytes = machine.snapshot()
      await held
      yield bytes
    },
  }
  const node = await cluster.add(id, { stateMachine: slow, snapshots: false })
  const leader = await cluster.leader()
  await leader.propose({ add: 1, to: 'x' })
  await node.read('x')

  const taking = node.snapshot()
  cluster.network.isolate(id)
  const others = await cluster.leader([1, 2, 3].filter((other) => other !== id))
  // For who has just been there entries are kept for a while.
  for (let i = 0; i < 200; i++) await others.propose({ add: 1, to: 'x' })
  const installed = new Promise((resolve) => node.once('snapshotInstalled', resolve))
  cluster.network.heal()
  await installed
  release()

  expect(await taking).toBeNull()
  expect(await node.read('x')).toBe(201)
})

test('what is written while a snapshot is on a slow line stays in the log, or another one would be needed, and so on', async () => {
  const sent: number[] = []
  class SlowLine extends MemTransport {
    override send(messages: readonly PeerMessage[]): void {
      super.send(messages.filter(({ type }) => type !== 'MsgSnap'))
      for (const message of messages) {
        if (message.type !== 'MsgSnap') continue
        sent.push(message.snapshot.index)
        setTimeout(() => super.send([message]), 300)
      }
    }
  }
  cluster = await DriverCluster.start(1)
  await cluster.remove(1)
  const snapshots = { everyEntries: 20, trailingEntries: 0, minRatio: 0 }
  const leader = await cluster.add(1, { snapshots, transport: new SlowLine(cluster.network) })
  for (let i = 0; i < 50; i++) await leader.propose({ add: 1, to: 'x' })
  const load = setInterval(() => void leader.propose({ add: 1, to: 'x' }).catch(() => {}), 5)
  try {
    const joiner = await cluster.add(2)
    await leader.changeMembership({ add: 2 }, { timeoutMs: 10_000 })
    expect(await joiner.read('x')).toBeGreaterThan(50)
    expect(sent).toHaveLength(1)
  } finally {
    clearInterval(load)
  }
})

test('a new member on another implementation, which refuses a snapshot that it is not in, is made one that it is in', async () => {
  cluster = await DriverCluster.start(1, { snapshots: false })
  await cluster.node(1).propose({ add: 1, to: 'x' })
  const stranger = new MemTransport(cluster.network)
  const installed = new Promise<MsgSnap>((resolve) => {
    const answer = (message: PeerMessage): void => {
      const reply = { from: 9, to: 1, term: 'term' in message ? message.term : 0 }
      if (message.type === 'MsgHeartbeat')
        stranger.send([{ type: 'MsgHeartbeatResp', ...reply, context: message.context }])
      const nothing = { ...reply, type: 'MsgAppResp', session: null } as const
      if (message.type === 'MsgApp' && message.prevLogIndex > 0)
        stranger.send([
          { ...nothing, reject: true, rejected: message.prevLogIndex, hint: { index: 0, term: 0 } },
        ])
      if (message.type !== 'MsgSnap') return
      if (message.snapshot.confState.learners.includes(9)) resolve(message)
      else stranger.send([{ ...nothing, reject: false, match: 0 }])
    }
    const handler = { receive: answer, unreachable: () => {}, snapshotSent: () => {} }
    void stranger.start(9, handler)
  })
  void cluster
    .node(1)
    .changeMembership({ add: 9, as: 'learner' })
    .catch(() => {})
  const { snapshot } = await installed
  expect(snapshot.confState).toMatchObject({ voters: [1], learners: [9] })
  await stranger.stop()
})

test('a snapshot in the making when its node stops is given up, and not written to a storage on which another one runs', async () => {
  let goOn = (): void => {}
  class SlowMachine extends RegisterMachine {
    override snapshot(): never {
      const bytes = super.snapshot()
      const made = new Promise<void>((resolve) => (goOn = resolve))
      const pieces = async function* () {
        await made
        yield bytes
      }
      return pieces() as never
    }
  }
  cluster = await DriverCluster.start(1, { snapshots: false })
  await cluster.remove(1)
  await cluster.add(1, { stateMachine: new SlowMachine() })
  await cluster.node(1).propose({ add: 1, to: 'x' })
  const taken = cluster.node(1).snapshot()
  const stopped = cluster.remove(1)
  setTimeout(goOn, 50)
  await expect(taken).rejects.toMatchObject({ reason: 'stopped' })
  await stopped
  expect(cluster.storages.get(1)!.firstIndex()).toBe(2)
  expect(await (await cluster.add(1)).read('x')).toBe(1)
})

test('a snapshot for which there is no room is told of and made later: its node goes on', async () => {
  const disk = new WalDisk()
  const snapshotStore = await FileSnapshotStore.open({ directory: '/snapshots', fileSystem: disk })
  cluster = await DriverCluster.start(1, {
    snapshots: { everyEntries: 20, trailingEntries: 0 },
    snapshotStore,
  })
  const node = cluster.node(1)
  disk.fault = (call) => {
    if (call.op === 'write') throw systemError('ENOSPC')
    return undefined
  }
  for (let i = 0; i < 30; i++) await node.propose({ add: 1, to: 'x' })
  await expect
    .poll(() => cluster.lines.map(({ level, message }) => `${level}: ${message}`))
    .toContainEqual(expect.stringMatching(/^warn: could not take a snapshot: .*disk space/))
  await expect(node.snapshot()).rejects.toMatchObject({ code: 'ERR_WAL_FULL' })
  disk.fault = () => undefined
  for (let i = 0; i < 30; i++) await node.propose({ add: 1, to: 'x' })
  await expect.poll(() => node.status().firstIndex).toBeGreaterThan(30)
  expect(await node.read('x')).toBe(60)
})

// Broken: the first start without its log removed what that needs, and the node never started again.
test('a node that starts while its log is away leaves the snapshots alone', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-store-'))
  try {
    const started = async (storage: MemStorage) => {
      const snapshotStore = await FileSnapshotStore.open({ directory })
      const node = await cluster.add(1, { storage, snapshotStore })
      return async () => {
        await cluster.remove(1)
        await snapshotStore.close()
        return node
      }
    }
    cluster = await DriverCluster.start(1)
    await cluster.remove(1)
    const log = new MemStorage()
    const end = await started(log)
    await cluster.node(1).propose({ add: 7, to: 'x' })
    await cluster.node(1).snapshot()
    await end()
    const endOther = await started(new MemStorage())
    expect(await cluster.node(1).read('x')).toBe(0)
    // Nor do its own take their place.
    await cluster.node(1).snapshot()
    await cluster.node(1).propose({ add: 1, to: 'y' })
    await cluster.node(1).snapshot()
    await endOther()
    await started(log)
    expect(await cluster.node(1).read('x')).toBe(7)
  } finally {
    rmSync(directory, { recursive: true })
  }
})

test('a snapshot whose bytes are damaged is not called a mistake of the state machine', async () => {
  const disk = new WalDisk()
  const open = () => FileSnapshotStore.open({ directory: '/snapshots', fileSystem: disk })
  const store = await open()
  cluster = await DriverCluster.start(1, { snapshotStore: store })
  await cluster.remove(1)
  await store.close()
  const [name = ''] = disk.files().keys()
  const file = disk.callSync({ op: 'open', path: `/snapshots/${name}`, mode: 'dsync' }) as number
  disk.callSync({ op: 'write', file, bytes: Uint8Array.of(0), position: disk.files().get(name)!.length - 1 })
  const started = cluster.add(1, { snapshotStore: await open() })
  await expect(started).rejects.toMatchObject({ code: 'ERR_WAL_CORRUPT' })
})
