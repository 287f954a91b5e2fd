import {
  type AsyncStorage,
  jsonCodec,
  MemStorage,
  type NodeEvent,
  type NodeId,
  payloadSize,
  StateMachineError,
  StorageError,
  type TransportHandler,
  ShutdownTimeoutError,
} from 'quorate'
import { MemTransport } from 'quorate/testing'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'
import { RegisterMachine } from '../support/register-machine.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

/** A storage whose writes wait until they are let go, or fail. */
class SlowStorage implements AsyncStorage {
  readonly memory = new MemStorage()
  hold: Promise<void> | null = null
  failure: Error | null = null
  /** The commands that were to be written. */
  begun = ''
  hardState = () => this.memory.hardState()
  confState = () => this.memory.confState()
  firstIndex = () => this.memory.firstIndex()
  lastIndex = () => this.memory.lastIndex()
  term = (index: number) => this.memory.term(index)
  entries = (lo: number, hi: number, maxSize: number) => this.memory.entries(lo, hi, maxSize)
  snapshot = () => this.memory.snapshot()
  compact = (index: number) => this.memory.compact(index)

  async write(batch: Parameters<AsyncStorage['write']>[0]): Promise<void> {
    for (const entry of batch.entries)
      if (entry.type === 'EntryNormal') this.begun += Buffer.from(entry.data ?? []).toString()
    await this.hold
    if (this.failure !== null) throw this.failure
    this.memory.append(batch)
  }

  writeSnapshot(...args: Parameters<AsyncStorage['writeSnapshot']>) {
    return Promise.resolve(this.memory.createSnapshot(...args))
  }

  writeConfState(...args: Parameters<AsyncStorage['writeConfState']>) {
    return Promise.resolve(this.memory.saveConfState(...args))
  }
}

test('a state machine that throws stops its node with what it threw, before that becomes state', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  await leader.propose({ add: 1, to: 'x' })
  const fatal = new Promise<NodeEvent>((resolve) => leader.once('fatal', resolve))
  const proposed = leader.propose({ fail: 'overflow' })
  await expect(proposed).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
  await expect(leader.stopped).rejects.toThrow(StateMachineError)
  await expect(leader.stopped).rejects.toThrow(/threw in apply, at index \d+: overflow/)
  expect(await fatal).toMatchObject({ type: 'fatal', error: { code: 'ERR_STATE_MACHINE' } })
  await expect(leader.propose({ add: 1, to: 'x' })).rejects.toMatchObject({ reason: 'stopped' })
  expect(cluster.lines).toContainEqual(expect.objectContaining({ level: 'error', node: leader.id }))
})

test('a storage that says it has written, and has not, is found out before anybody is told', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  const storage = cluster.storages.get(follower!.id) as MemStorage
  const promised: number[] = []
  follower!.on('messageSent', ({ message }) => {
    if (message.type === 'MsgAppResp' && !message.reject) promised.push(message.match)
  })
  storage.append = () => {}
  await (await cluster.leader()).propose({ add: 1, to: 'x' })
  await expect(follower!.stopped).rejects.toMatchObject({ code: 'ERR_READY_MISUSE' })
  expect(Math.max(0, ...promised)).toBeLessThanOrEqual(storage.lastIndex())
})

test('a disk that fails stops its node; the others go on', async () => {
  const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
  cluster = await startOn(disks)
  const leader = await cluster.leader()
  disks.get(leader.id)!.failure = new Error('EIO')
  await expect(leader.propose({ add: 1, to: 'x' })).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
  await expect(leader.stopped).rejects.toThrow(/EIO/)
  const next = await cluster.leader([1, 2, 3].filter((id) => id !== leader.id))
  expect(await next.read('x')).toBeLessThanOrEqual(1)
})

test.each(['lastIndex', 'firstIndex', 'term'] as const)(
  'a disk that cannot be read any more, by %s, stops its node too, and not the process',
  async (call) => {
    const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
    cluster = await startOn(disks)
    const leader = await cluster.leader()
    disks.get(leader.id)![call] = () => {
      throw new Error('disk read error')
    }
    void leader.propose({ add: 1, to: 'x' }).catch(() => {})
    await expect(leader.stopped).rejects.toThrow(/disk read error/)
  },
)

test('followers whose disks are slow stay loyal, also where they promise a lease with each heartbeat (thesis §6.4.1)', async () => {
  const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
  cluster = await startOn(disks, { leases: true, diskStallTimeoutMs: Infinity })
  const leader = await cluster.leader()
  await leader.propose({ add: 1, to: 'x' })
  // On their disks there is something of the term: it is durable.
  const terms = () => [1, 2, 3].map((id) => disks.get(id)!.term(disks.get(id)!.lastIndex()))
  await expect.poll(() => new Set(terms())).toEqual(new Set([leader.status().term]))
  const { term } = leader.status()
  let letGo = (): void => {}
  const held = new Promise<void>((resolve) => (letGo = resolve))
  for (const [id, disk] of disks) if (id !== leader.id) disk.hold = held
  const proposed = leader.propose({ add: 1, to: 'x' })
  await new Promise((resolve) => setTimeout(resolve, 1000))
  expect(leader.status()).toMatchObject({ role: 'leader', term })
  letGo()
  expect(await proposed).toMatchObject({ result: 2 })
})

test('a follower that is far behind gets what it lacks in portions, between which there is time for heartbeats', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const [follower] = await cluster.followers()
  cluster.network.cut(leader.id, follower!.id)
  for (let i = 0; i < 40; i++) await leader.propose({ add: 1, to: 'x'.repeat(500_000) })
  let [underWay, most] = [0, 0]
  leader.on('messageSent', ({ message }) => {
    if (message.type !== 'MsgApp' || message.to !== follower!.id) return
    for (const entry of message.entries) underWay += payloadSize(entry)
    most = Math.max(most, underWay)
  })
  leader.on('messageReceived', ({ message }) => {
    if (message.type === 'MsgAppResp' && message.from === follower!.id) underWay = 0
  })
  cluster.network.heal()
  await follower!.waitForApplied(leader.status().commit)
  expect(most).toBeGreaterThan(1_000_000)
  expect(most).toBeLessThan(6_000_000)
})

test('after a failure, who stops the node waits until nothing of it is under way', async () => {
  const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
  cluster = await startOn(disks, { diskStallTimeoutMs: Infinity })
  const leader = await cluster.leader()
  let letGo = (): void => {}
  disks.get(leader.id)!.hold = new Promise((resolve) => (letGo = resolve))
  void leader.propose({ add: 1, to: 'x' }).catch(() => {})
  await expect.poll(() => disks.get(leader.id)!.begun).toContain('"to":"x"')
  disks.get(leader.id)!.firstIndex = () => {
    throw new Error('disk read error')
  }
  expect(() => leader.status()).toThrow(StorageError)
  await expect(leader.stopped).rejects.toThrow(StorageError)
  let hasStopped = false
  const stopping = leader.stop().then(() => (hasStopped = true))
  await new Promise((resolve) => setTimeout(resolve, 50))
  expect(hasStopped).toBe(false)
  letGo()
  await stopping
})

test('a leader whose disk stands still hands over instead of keeping everybody loyal', async () => {
  const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
  cluster = await startOn(disks, { diskStallTimeoutMs: 100 })
  const leader = await cluster.leader()
  let letGo = (): void => {}
  disks.get(leader.id)!.hold = new Promise((resolve) => (letGo = resolve))
  void leader.propose({ add: 1, to: 'x' }).catch(() => {})
  const next = await cluster.leader([1, 2, 3].filter((id) => id !== leader.id))
  expect((await next.propose({ add: 10, to: 'x' })).result).toBeGreaterThanOrEqual(10)
  letGo()
  expect(await leader.read('x')).toBeGreaterThanOrEqual(10)
})

test('a node whose write hangs stops all the same, and says that the write is not done', async () => {
  const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
  cluster = await startOn(disks, { diskStallTimeoutMs: Infinity })
  const leader = await cluster.leader()
  let letGo = (): void => {}
  disks.get(leader.id)!.hold = new Promise((resolve) => (letGo = resolve))
  const proposed = leader.propose({ add: 1, to: 'x' }).catch((error: unknown) => error)
  // So that it is being written.
  await expect.poll(() => disks.get(leader.id)!.begun).toContain('"to":"x"')
  const stopping = leader.stop({ transfer: false, timeoutMs: 1, writeTimeoutMs: 50 })
  await expect(stopping).rejects.toThrow(ShutdownTimeoutError)
  await expect(stopping).rejects.toMatchObject({ code: 'ERR_SHUTDOWN_TIMEOUT' })
  await leader.stopped
  expect(await proposed).toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
  // It is heard no more, and the others go on.
  cluster.nodes.delete(leader.id)
  const next = await cluster.leader()
  const { term } = next.status()
  // When the write is done in the end, nothing comes of it.
  letGo()
  await new Promise((resolve) => setTimeout(resolve, 50))
  expect((await cluster.leader()).status().term).toBe(term)
  await expect(leader.read('x')).rejects.toMatchObject({ reason: 'stopped' })
})

test('what a node answers to a write is durable on a majority: nothing is acknowledged before', async () => {
  const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
  cluster = await startOn(disks, { diskStallTimeoutMs: Infinity })
  const leader = await cluster.leader()
  const letGo: (() => void)[] = []
  for (const disk of disks.values()) disk.hold = new Promise((resolve) => letGo.push(resolve))
  const proposed = leader.propose({ add: 1, to: 'x' }, { timeoutMs: 150 })
  await expect(proposed).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
  for (const go of letGo) go()
  expect(await (await cluster.leader()).read('x')).toBe(1)
})

test('listeners and loggers that throw hurt nobody', async () => {
  cluster = await DriverCluster.start(3, {
    logger: () => {
      throw new Error('logger')
    },
  })
  const heard: string[] = []
  for (const id of [1, 2, 3]) {
    cluster.node(id).on('applied', () => {
      throw new Error('listener')
    })
    cluster.node(id).on('applied', () => heard.push(`${id}`))
  }
  for (let i = 0; i < 10; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  expect(heard.length).toBeGreaterThanOrEqual(10)
})

test('nor do those that fail later', async () => {
  cluster = await DriverCluster.start(3, { logger: () => Promise.reject(new Error('logger')) as never })
  for (const node of cluster.nodes.values())
    node.on('applied', () => Promise.reject(new Error('listener')) as never)
  for (let i = 0; i < 10; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  expect(await cluster.node(2).read('x')).toBe(10)
})

test('a leader whose disk stands still, and who hears of no other, knows when its lease is over (thesis §6.4.1)', async () => {
  // Given a leader that hears its followers, and nothing of later terms
  const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
  cluster = await startOn(disks, { diskStallTimeoutMs: 100, leases: true })
  const [{ id } = { id: 0 }] = await cluster.followers()
  await cluster.remove(id)
  class Deaf extends MemTransport {
    override start(self: NodeId, handler: TransportHandler): Promise<void> {
      return super.start(self, {
        receive: (message) => {
          const isLater = 'term' in message && message.term > node.status().term
          if (!isDeaf || !isLater) handler.receive(message)
        },
        unreachable: (peer) => handler.unreachable(peer),
        snapshotSent: (peer, outcome) => handler.snapshotSent(peer, outcome),
        handleRequest: (peer, question) => handler.handleRequest!(peer, question),
      })
    }
  }
  let isDeaf = false
  const node = await cluster.add(id, { transport: new Deaf(cluster.network) })
  await cluster.lead(id)
  expect(await node.propose({ add: 1, to: 'x' })).toMatchObject({ result: 1 })

  // When its disk stands still, and the others have elected somebody else
  isDeaf = true
  disks.get(id)!.hold = new Promise(() => {})
  void node.propose({ add: 1, to: 'x' }).catch(() => {})
  const others = [1, 2, 3].filter((other) => other !== id)
  const next = await cluster.leader(others)
  await next.propose({ add: 10, to: 'x' })

  // Then
  await expect.poll(() => node.status().role, { timeout: 3000 }).not.toBe('leader')
  const late = node.read('x', { consistency: 'lease', timeoutMs: 50 })
  await expect(late).rejects.toMatchObject({ reason: 'timeout' })
  disks.get(id)!.hold = null
  await cluster
    .node(id)
    .stop({ transfer: false, timeoutMs: 1, writeTimeoutMs: 1 })
    .catch(() => {})
  cluster.nodes.delete(id)
})

test('a storage that does not fit together is refused at the start', async () => {
  cluster = await DriverCluster.start(1)
  await cluster.remove(1)
  const lying = Object.assign(new MemStorage(), { lastIndex: () => 7 })
  await expect(cluster.add(1, { storage: lying })).rejects.toThrow(StorageError)
})

test('a snapshot that cannot be restored stops the start, and says whose fault it is', async () => {
  cluster = await DriverCluster.start(1)
  await cluster.node(1).propose({ add: 1, to: 'x' })
  await cluster.node(1).snapshot()
  await cluster.remove(1)
  const broken = Object.assign(new RegisterMachine(), {
    restore: () => {
      throw new Error('unknown version')
    },
  })
  await expect(cluster.add(1, { stateMachine: broken })).rejects.toThrow(
    /The state machine threw in restore: unknown version/,
  )
})

test('every event of a life comes in order, to who reads them as a stream too', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const stream = leader.events()
  for (let i = 0; i < 5; i++) await leader.propose({ add: 1, to: 'x' })
  await leader.stop()
  // Also what happened before anybody read.
  const events: NodeEvent[] = []
  for await (const event of stream) events.push(event)
  cluster.nodes.delete(leader.id)
  for (const type of ['logAppended', 'logCommitted', 'applied', 'messageSent'])
    expect(events.some((event) => event.type === type)).toBe(true)
  const sequences = events.map(({ sequence }) => sequence)
  expect(sequences).toEqual(sequences.toSorted((a, b) => a - b))
})

test('a slow reader of events loses the oldest, and can tell', async () => {
  cluster = await DriverCluster.start(1)
  const stream = cluster.node(1).events({ buffer: 4 })
  const first = stream.next()
  for (let i = 0; i < 20; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  const at = ((await first).value as NodeEvent).sequence
  const next = ((await stream.next()).value as NodeEvent).sequence
  expect(next).toBeGreaterThan(at + 1)
  await stream.return()
})

async function startOn(
  disks: ReadonlyMap<number, SlowStorage>,
  options: Parameters<typeof DriverCluster.start>[1] = {},
): Promise<DriverCluster> {
  return DriverCluster.start(disks.size, options, (id) => disks.get(id) as SlowStorage)
}

test('a command that a follower passes on is waited for as long as its caller says, and not as long as is usual', async () => {
  const disks = new Map([1, 2, 3].map((id) => [id, new SlowStorage()]))
  cluster = await startOn(disks, { timeoutMs: 500, diskStallTimeoutMs: Infinity })
  const [asked] = await cluster.followers()
  // No majority writes for a while.
  let letGo = (): void => {}
  const hold = new Promise<void>((resolve) => (letGo = resolve))
  for (const { id } of await cluster.followers()) disks.get(id)!.hold = hold
  setTimeout(letGo, 800)
  expect(await asked!.propose({ add: 7, to: 'x' }, { timeoutMs: 5000 })).toMatchObject({ result: 7 })
})

test('a result that cannot be written down is not told to who has asked from afar, and stops nobody', async () => {
  cluster = await DriverCluster.start(3, { codecs: { result: { ...jsonCodec<number>(), encode: refuse } } })
  const [follower] = await cluster.followers()
  await expect(follower!.propose({ add: 1, to: 'x' })).rejects.toThrow(
    /Node \d could not report the outcome: the result cannot be encoded: no words for it/,
  )
  const leader = await cluster.leader()
  expect((await leader.propose({ add: 1, to: 'x' })).result).toBe(2)
  // Nor can a session keep it: the command is not done again all the same, by nodes that have begun anew either.
  const session = await leader.openSession()
  const marked = { requestId: { session, sequence: 1, acknowledged: 0 } }
  expect((await leader.propose({ add: 1, to: 'x' }, marked)).result).toBe(3)
  for (const node of cluster.nodes.values()) await node.waitForApplied(leader.status().applied)
  for (const node of cluster.nodes.values()) await node.snapshot()
  for (const id of [1, 2, 3]) await cluster.remove(id)
  for (const id of [1, 2, 3]) await cluster.add(id)
  const again = (await cluster.leader()).propose({ add: 1, to: 'x' }, marked)
  await expect(again).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN', reason: 'session-expired' })
  expect(await cluster.node(1).read('x')).toBe(3)
})

function refuse(): never {
  throw new TypeError('no words for it')
}

test('a node whose network does not end as it should has stopped all the same', async () => {
  cluster = await DriverCluster.start(1)
  await cluster.remove(1)
  class Stubborn extends MemTransport {
    override async stop(): Promise<void> {
      await super.stop()
      throw new Error('EBADF')
    }
  }
  const node = await cluster.add(1, { transport: new Stubborn(cluster.network) })
  await expect(node.stop()).rejects.toThrow('EBADF')
  await node.stopped
  await node.stop()
})
