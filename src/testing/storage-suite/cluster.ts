/** Tests that run an in-process cluster of RawNodes on the storage under test. */

import { invariants } from '../../core/invariants.ts'
import type { PeerMessage } from '../../core/messages.ts'
import { RawNode } from '../../core/raw-node.ts'
import type { ConfChangeProposal, ConfState, Entry, NodeId, Snapshot } from '../../core/types.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import { ConformanceError, withContext, assert, assertEqual } from '../assert.ts'
import type { StorageFixture, StorageCase } from './fixture.ts'
import { bytes, entriesIn, members, write } from './helpers.ts'

/** Small, so that a follower needs several size-limited reads to catch up. */
const maxSizePerMsg = 200

/** A node whose state machine is the list of applied commands. */
class Member {
  readonly id: NodeId
  storage!: AsyncStorage
  raw!: RawNode
  applied: readonly string[] = []
  appliedIndex = 0
  #confState!: ConfState

  constructor(id: NodeId, storage: AsyncStorage) {
    this.id = id
    this.start(storage)
  }

  /** Starts or restarts from storage, losing the in-memory state machine. */
  start(storage: AsyncStorage): void {
    this.storage = storage
    this.raw = new RawNode({ id: this.id, storage, invariants, maxSizePerMsg })
    this.applied = []
    this.appliedIndex = 0
    this.#confState = storage.confState().confState
    const snapshot = storage.snapshot()
    const hasSnapshot = typeof snapshot !== 'string'
    if (hasSnapshot) this.#restore(snapshot)
  }

  /** Returns the messages to send. */
  async processReady(): Promise<readonly PeerMessage[]> {
    const sent: PeerMessage[] = []
    while (this.raw.hasReady()) {
      const ready = this.raw.ready()
      sent.push(...ready.messages)
      // Applications pass the Ready itself as the batch, extra fields included.
      await this.storage.write(ready)
      sent.push(...ready.persistedMessages)
      if (ready.snapshot !== null) this.#restore(ready.snapshot)
      for (const entry of ready.committedEntries) this.#apply(entry)
      this.raw.advance(ready)
    }
    return sent
  }

  /** Takes a snapshot and compacts all but the last `trailing` applied entries. */
  async compact(trailing: number): Promise<void> {
    await this.storage.writeSnapshot(this.appliedIndex, this.#confState, bytes(this.applied.join('\n')))
    this.storage.compact(this.appliedIndex - trailing)
  }

  #restore({ index, data, confState }: Snapshot): void {
    this.applied = data.length === 0 ? [] : decodeLatin1(data).split('\n')
    this.appliedIndex = index
    this.#confState = confState
  }

  #apply(entry: Entry): void {
    this.appliedIndex = entry.index
    if (entry.type !== 'EntryNormal') this.#confState = this.raw.applyConfChange(entry)
    else if (entry.data !== null) this.applied = [...this.applied, decodeLatin1(entry.data)]
  }
}

function decodeLatin1(data: Uint8Array): string {
  return String.fromCharCode(...data)
}

class Cluster {
  readonly members: Member[]
  readonly isolated: Set<NodeId> = new Set()

  constructor(storages: readonly AsyncStorage[]) {
    this.members = storages.map((storage, i) => new Member(i + 1, storage))
  }

  add(storage: AsyncStorage): Member {
    const member = new Member(this.members.length + 1, storage)
    this.members.push(member)
    return member
  }

  get leader(): Member | undefined {
    const leaders = this.#connected.filter(({ raw }) => raw.status().role === 'leader')
    return leaders.sort((a, b) => b.raw.status().term - a.raw.status().term)[0]
  }

  get #connected(): readonly Member[] {
    return this.members.filter(({ id }) => !this.isolated.has(id))
  }

  /** Ticks and delivers messages until the condition holds. */
  async runUntil(description: string, condition: () => boolean): Promise<void> {
    await withContext(`waiting until ${description}`, async () => {
      for (let tick = 0; !condition(); tick++) {
        if (tick > 300) throw new ConformanceError(`Timed out after 300 ticks; ${this.#describe()}`)
        await this.deliver()
        for (const { raw } of this.members) raw.tick()
      }
      await this.deliver()
    })
  }

  /** Proposes `count` commands and waits until all connected nodes have applied them. */
  async propose(name: string, count: number): Promise<void> {
    for (let i = 1; i <= count; i++) {
      this.leader?.raw.propose(bytes(`${name} ${i}`))
      // Deliver in groups, so that batches hold several entries.
      if (i % 3 === 0) await this.deliver()
    }
    const last = `${name} ${count}`
    await this.runUntil(`all connected nodes have applied "${last}"`, () =>
      this.#connected.every(({ applied }) => applied.at(-1) === last),
    )
  }

  async change(change: ConfChangeProposal): Promise<void> {
    this.leader?.raw.proposeConfChange(change)
    const changeIndex = this.leader?.raw.status().lastIndex ?? 0
    await this.runUntil('all connected nodes have applied the configuration change', () =>
      this.#connected.every(({ appliedIndex }) => appliedIndex >= changeIndex),
    )
  }

  /** Delivers messages until there are none. */
  async deliver(): Promise<void> {
    let messages = await this.#processAllReadys()
    for (let round = 1; messages.length > 0; round++) {
      if (round > 300)
        throw new ConformanceError(`Nodes are still sending ${messages[0]?.type ?? ''} after 300 rounds`)
      for (const message of messages) await this.#deliverOne(message)
      messages = await this.#processAllReadys()
    }
  }

  async #processAllReadys(): Promise<readonly PeerMessage[]> {
    const sent: PeerMessage[] = []
    for (const member of this.members)
      sent.push(...(await withContext(`node ${member.id}`, () => member.processReady())))
    return sent
  }

  async #deliverOne(message: PeerMessage): Promise<void> {
    const { from, to } = message
    const target = this.members[to - 1]
    const isLost = target === undefined || this.isolated.has(from) || this.isolated.has(to)
    if (!isLost) {
      await withContext(`node ${to} handling a ${message.type} from node ${from}`, () =>
        target.raw.step(message),
      )
    }
    if (message.type === 'MsgSnap')
      this.members[from - 1]?.raw.reportSnapshot(to, isLost ? 'failure' : 'finish')
  }

  #describe(): string {
    return this.members
      .map(({ id, raw, appliedIndex }) => `node ${id}: ${raw.status().role}, applied ${appliedIndex}`)
      .join('; ')
  }
}

/** Bootstraps three voters and waits for a leader. */
async function startCluster(fixture: StorageFixture): Promise<Cluster> {
  const storages: AsyncStorage[] = []
  for (let id = 1; id <= 3; id++) {
    const storage = await fixture.open()
    await write(storage, {
      snapshot: { index: 1, term: 1, confState: members([1, 2, 3]), data: new Uint8Array() },
    })
    storages.push(storage)
  }
  const cluster = new Cluster(storages)
  await cluster.runUntil('there is a leader', () => cluster.leader !== undefined)
  return cluster
}

/** Asserts that all nodes have applied the same commands and that their logs match where they overlap. */
function assertConverged(cluster: Cluster): void {
  const [first, ...others] = cluster.members as [Member, ...Member[]]
  for (const other of others) {
    assertEqual(`the commands applied by node ${other.id}`, other.applied, first.applied)
    assertEqual(`lastIndex() of node ${other.id}`, other.storage.lastIndex(), first.storage.lastIndex())
    const lo = Math.max(first.storage.firstIndex(), other.storage.firstIndex())
    const hi = first.storage.lastIndex() + 1
    if (lo < hi) {
      assertEqual(
        `the log of node ${other.id}`,
        entriesIn(other.storage, lo, hi),
        entriesIn(first.storage, lo, hi),
      )
    }
  }
}

function isolateFollower(cluster: Cluster): Member {
  const follower = cluster.members.find((member) => member !== cluster.leader) as Member
  cluster.isolated.add(follower.id)
  return follower
}

export const clusterCases: readonly StorageCase[] = [
  {
    name: 'a cluster elects a leader and replicates',
    async run(fixture) {
      const cluster = await startCluster(fixture)
      await cluster.propose('first', 20)
      assertEqual('the number of commands applied', cluster.leader?.applied.length, 20)
      assertConverged(cluster)
    },
  },
  {
    name: 'a cluster overwrites the uncommitted entries of a deposed leader',
    async run(fixture) {
      const cluster = await startCluster(fixture)
      await cluster.propose('first', 5)
      const oldLeader = cluster.leader as Member
      cluster.isolated.add(oldLeader.id)
      for (let i = 0; i < 7; i++) oldLeader.raw.propose(Uint8Array.of(i))
      await cluster.runUntil(
        'there is another leader',
        () => cluster.leader !== undefined && cluster.leader !== oldLeader,
      )
      await cluster.propose('second', 4)
      cluster.isolated.clear()
      await cluster.propose('third', 3)
      // 5 + 4 + 3, without the 7 isolated proposals.
      assertEqual('the number of commands applied', oldLeader.applied.length, 12)
      assertConverged(cluster)
    },
  },
  {
    name: 'a cluster catches up a lagging follower with a snapshot',
    async run(fixture) {
      const cluster = await startCluster(fixture)
      await cluster.propose('first', 5)
      const isolated = isolateFollower(cluster)
      await cluster.propose('second', 10)
      for (const member of cluster.members) if (member !== isolated) await member.compact(3)
      cluster.isolated.clear()
      await cluster.propose('third', 5)
      assert(
        isolated.storage.firstIndex() > 10,
        'the isolated node to have installed a snapshot',
        `a log that starts at ${isolated.storage.firstIndex()}`,
      )
      assertConverged(cluster)
    },
  },
  {
    name: 'a cluster catches up a new node with an empty storage',
    async run(fixture) {
      const cluster = await startCluster(fixture)
      await cluster.propose('first', 10)
      for (const member of cluster.members) await member.compact(0)
      const joining = cluster.add(await fixture.open())
      cluster.leader?.raw.proposeConfChange({ version: 1, type: 'AddNode', nodeId: 4 })
      await cluster.propose('second', 5)
      assertEqual('the voters', joining.raw.status().confState.voters, [1, 2, 3, 4])
      assertConverged(cluster)
    },
  },
  {
    name: 'a cluster resumes after all nodes restart',
    needs: 'reopen',
    async run(fixture) {
      const cluster = await startCluster(fixture)
      await cluster.propose('first', 10)
      const isolated = isolateFollower(cluster)
      await cluster.propose('second', 10)
      for (const member of cluster.members) if (member !== isolated) await member.compact(4)
      await cluster.change({ version: 1, type: 'AddLearnerNode', nodeId: 9 })
      cluster.isolated.clear()
      await cluster.propose('third', 5)
      const { applied } = cluster.members[0] as Member
      for (const member of cluster.members) member.start(await fixture.reopen(member.storage))
      await cluster.runUntil('there is a leader again', () => cluster.leader !== undefined)
      await cluster.propose('fourth', 5)
      const { applied: appliedAfter, raw } = cluster.members[0] as Member
      assertEqual('the commands applied before the restart', appliedAfter.slice(0, applied.length), applied)
      assertEqual('the learners', raw.status().confState.learners, [9])
      assertConverged(cluster)
    },
  },
]
