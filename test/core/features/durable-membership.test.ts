import { MemStorage, MessageError, type PeerMessage, RawNode, seededRandom, type WriteBatch } from 'quorate'
import { describe, expect, test } from 'vitest'
import { message } from '../../support/messages.ts'
import { Solo } from '../../support/solo.ts'

/** A node on a disk that keeps, over a power cut, what was written with `mustSync` and what was written before that. */
class Machine {
  readonly id: number
  readonly #voters: readonly number[]
  readonly #durable: WriteBatch[] = []
  #pending: WriteBatch[] = []
  #storage = new MemStorage()
  node!: RawNode
  outbox: PeerMessage[] = []

  constructor(id: number, voters: readonly number[]) {
    this.id = id
    this.#voters = voters
    this.powerCut()
  }

  powerCut(): void {
    this.#pending = []
    this.#storage = MemStorage.bootstrap({ voters: this.#voters })
    for (const batch of this.#durable) this.#storage.append(batch)
    this.node = new RawNode({ id: this.id, storage: this.#storage, random: seededRandom(this.id) })
    this.work()
  }

  hear(m: PeerMessage): void {
    try {
      this.node.step(m)
    } catch (error) {
      // A late answer of somebody who was removed.
      if (!(error instanceof MessageError && error.code === 'ERR_UNKNOWN_PEER')) throw error
    }
  }

  work(): void {
    while (this.node.hasReady()) {
      const ready = this.node.ready()
      this.#storage.append(ready)
      this.#pending.push(ready)
      if (ready.mustSync || ready.snapshot !== null) this.#durable.push(...this.#pending.splice(0))
      this.outbox.push(...ready.messages, ...ready.persistedMessages)
      for (const entry of ready.committedEntries)
        if (entry.type !== 'EntryNormal') this.node.applyConfChange(entry)
      this.node.advance(ready)
    }
  }
}

/** Delivers until nothing moves. What is for a machine that is not among them is lost. */
function settle(machines: readonly Machine[]): void {
  for (let isMoving = true; isMoving;) {
    isMoving = false
    for (const machine of machines) machine.work()
    for (const machine of machines)
      for (const m of machine.outbox.splice(0)) {
        isMoving = true
        machines.find(({ id }) => id === m.to)?.hear(m)
      }
  }
}

function passTime(ticks: number, machines: readonly Machine[]): void {
  for (let i = 0; i < ticks; i++) {
    for (const { node } of machines) node.tick()
    settle(machines)
  }
}

describe('a membership that shows survives a power cut, so that who is removed can be stopped (thesis §4.4)', () => {
  // Broken: the commit index was written without a sync, and the one that stayed came back as one of two.
  test('one of two is removed and stopped, and the other loses its power', () => {
    const [stays, goes] = [1, 2].map((id) => new Machine(id, [1, 2])) as [Machine, Machine]
    stays.node.campaign()
    settle([stays, goes])
    stays.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 2 })
    passTime(20, [stays, goes])
    expect(stays.node.status().confState.voters).toEqual([1])

    stays.powerCut()
    passTime(100, [stays])

    expect(stays.node.status()).toMatchObject({ role: 'leader', confState: { voters: [1] } })
  })

  test('three of six go at once, through a joint configuration, and the rest lose their power', () => {
    const voters = [1, 2, 3, 4, 5, 6]
    const machines = voters.map((id) => new Machine(id, voters))
    const stay = machines.slice(3)
    stay[0]?.node.campaign()
    settle(machines)
    const changes = [1, 2, 3].map((nodeId) => ({ type: 'RemoveNode', nodeId }) as const)
    stay[0]?.node.proposeConfChange({ version: 2, changes })
    passTime(30, machines)
    for (const { node } of stay)
      expect(node.status().confState).toMatchObject({ voters: [4, 5, 6], votersOutgoing: [] })

    for (const machine of stay) machine.powerCut()
    passTime(200, stay)

    expect(stay.some(({ node }) => node.status().role === 'leader')).toBe(true)
  })
})

// Broken: the commit index went out with one Ready, unsynced, and the change with the next, whose write was empty: a storage
// that does nothing for an empty write did not sync.
test('the write that a membership change waits for is never an empty one, for storages that skip those', () => {
  const solo = new Solo({ maxCommittedSizePerReady: 1 }).elect().acknowledge()
  solo.node.propose(new Uint8Array(10))
  solo.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 3 })
  solo.finish()
  solo.node.step(message('MsgAppResp', { match: 4, session: 2 }))

  const first = solo.node.ready()
  expect(first).toMatchObject({ mustSync: false, hardState: { commit: 4 }, committedEntries: [{ index: 3 }] })
  solo.handle(first)
  const second = solo.node.ready()
  expect(second).toMatchObject({ mustSync: true, hardState: { commit: 4 }, committedEntries: [{ index: 4 }] })
})

describe('with asynchronous writes', () => {
  test('a membership change is handed out when it is durable that it is committed, and what follows it too', () => {
    // given a change that a majority holds
    const solo = new Solo({ asyncStorageWrites: true }).elect().acknowledge()
    solo.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4 })
    solo.finish()
    solo.node.propose(new Uint8Array(1))
    solo.finish()
    solo.node.step(message('MsgAppResp', { match: 4, session: 2 }))

    // when it is committed
    const { storageAppend, storageApply } = solo.node.ready()

    // then it waits for a write, and says so
    expect(storageApply).toBeNull()
    expect(storageAppend).toMatchObject({ hardState: { commit: 4 }, mustSync: true })
    const done = storageAppend?.responses.find(({ type }) => type === 'MsgStorageAppendResp')
    expect(done).toMatchObject({ commit: 4 })
    expect(solo.node.hasReady()).toBe(false)

    // and when that is done it is handed out
    solo.storage.append(storageAppend ?? expect.unreachable())
    solo.node.step(done ?? expect.unreachable())
    expect(solo.node.ready().storageApply?.entries.map(({ index }) => index)).toEqual([3, 4])
  })

  test('who has it durable already need not wait: after a restart it is handed out at once', () => {
    const solo = new Solo({ asyncStorageWrites: true }).elect().acknowledge()
    solo.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4 })
    solo.finish()
    solo.node.step(message('MsgAppResp', { match: 3, session: 2 }))
    solo.storage.append(solo.node.ready().storageAppend ?? expect.unreachable())

    const again = new Solo({ asyncStorageWrites: true, storage: solo.storage })

    expect(again.node.ready().storageApply?.entries.at(-1)).toMatchObject({
      type: 'EntryConfChange',
      index: 3,
    })
  })
})

// Broken: that write has no entries, and whether storage holds its hard state was not asked.
test('with asynchronous writes, who says that the write was done and has forgotten the hard state is caught', () => {
  const solo = new Solo({ asyncStorageWrites: true }).elect().acknowledge()
  solo.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4 })
  solo.finish()
  solo.node.step(message('MsgAppResp', { match: 3, session: 2 }))
  const { storageAppend } = solo.node.ready()
  const done = storageAppend?.responses.find(({ type }) => type === 'MsgStorageAppendResp')

  expect(() => solo.node.step(done ?? expect.unreachable())).toThrow(
    expect.objectContaining({ code: 'ERR_READY_MISUSE' }),
  )
  expect(solo.node.hasReady()).toBe(false)
})
