/** A node on quorate: the driver, a log on disk, and the transport over the framed socket. */

import { join } from 'node:path'
import { type LogIndex, type NodeId, RaftNode } from 'quorate'
import { invariants } from 'quorate/testing'
import type { Dialect } from 'quorate/codec'
import { WalStorage } from 'quorate/wal'
import { type AddressBook, FramedTransport, type Tap } from './framed-transport.ts'
import { type Command, commandCodec, encodeCommand, type Image, InteropMachine } from './machine.ts'
import type { Change, Member, MemberStatus } from './member.ts'
import { timing } from './timing.ts'

/** What all nodes on quorate of a cluster have in common. */
export interface QuorateSettings {
  readonly directory: string
  readonly book: AddressBook
  readonly dialect: Dialect
  readonly voters: readonly NodeId[]
  readonly tap: Tap
  readonly log: (line: string) => void
}

type Node = RaftNode<Uint8Array, number, string, string>

export class QuorateMember implements Member {
  readonly kind = 'quorate'
  readonly isForeign = false
  diedOf: string | null = null
  readonly id: NodeId
  readonly #settings: QuorateSettings
  readonly #random: () => number
  #luck: number | null = null
  #node: Node | null = null
  #storage: WalStorage | null = null
  #machine = new InteropMachine()
  #joints = 0
  #installed = 0

  /** @param random - draws its election timeouts, unless they are {@link QuorateMember.load}ed */
  constructor(id: NodeId, settings: QuorateSettings, random: () => number) {
    this.id = id
    this.#settings = settings
    this.#random = random
  }

  get isRunning(): boolean {
    return this.#node !== null
  }

  /** Loads the dice that it draws its election timeouts with: 0 for the shortest, almost 1 for the longest, null for fair ones. */
  load(luck: number | null): void {
    this.#luck = luck
  }

  async start(): Promise<void> {
    const { directory, book, dialect, voters, tap, log } = this.#settings
    const path = join(directory, `node-${this.id}`)
    const machine = new InteropMachine()
    this.#storage = await WalStorage.open({
      directory: path,
      cluster: 'interop',
      node: this.id,
      segmentSize: 2 ** 20,
    })
    const node: Node = await RaftNode.start<Uint8Array, number, string, string>({
      id: this.id,
      stateMachine: machine,
      storage: this.#storage,
      transport: new FramedTransport(book, dialect, tap),
      bootstrap: voters.includes(this.id) ? { voters } : undefined,
      codecs: { command: commandCodec },
      heartbeatIntervalMs: timing.heartbeatIntervalMs,
      electionTimeoutMs: timing.electionTimeoutMs,
      // Snapshots are made when the story wants one.
      snapshots: false,
      timeoutMs: timing.patienceMs,
      log: ({ level, message }) => log(`node ${this.id}: ${level}: ${message}`),
      raft: { random: () => this.#luck ?? this.#random(), invariants },
    })
    this.#joints = 0
    this.#installed = 0
    node.on('membershipChanged', ({ confState }) => {
      if (confState.votersOutgoing.length > 0) this.#joints++
    })
    this.diedOf = null
    node.on('fatal', ({ error }) => (this.diedOf = error.message))
    node.on('snapshotInstalled', () => this.#installed++)
    this.#machine = machine
    this.#node = node
  }

  async end(): Promise<void> {
    const [node, storage] = [this.#node, this.#storage]
    this.#node = null
    await node?.stop({ transfer: false, timeoutMs: 1 })
    await storage?.close()
  }

  status(): Promise<MemberStatus> {
    const { role, term, leader, commit, applied, firstIndex, lastIndex, confState } = this.#running().status()
    return Promise.resolve({
      role,
      term,
      leader,
      commit,
      applied,
      firstIndex,
      lastIndex,
      confState,
      joints: this.#joints,
      installed: this.#installed,
      machine: this.#machine.progress(),
    })
  }

  image(): Promise<Image> {
    return Promise.resolve(this.#machine.image())
  }

  async write(command: Command): Promise<void> {
    await this.#running().propose(encodeCommand(command))
  }

  read(key: string): Promise<string> {
    return this.#running().read(key)
  }

  async transfer(to: NodeId): Promise<void> {
    await this.#running().transferLeadership(to)
  }

  async change(changes: readonly Change[]): Promise<void> {
    const { voters, learners } = this.#running().status().confState
    const sets = { voters: new Set(voters), learners: new Set(learners) }
    for (const { type, node } of changes) {
      sets.voters.delete(node)
      sets.learners.delete(node)
      if (type === 'AddNode') sets.voters.add(node)
      if (type === 'AddLearnerNode') sets.learners.add(node)
    }
    await this.#running().changeMembership({
      replace: { voters: [...sets.voters], learners: [...sets.learners] },
    })
  }

  async compact(): Promise<LogIndex> {
    const snapshot = await this.#running().snapshot()
    return snapshot?.index ?? 0
  }

  #running(): Node {
    if (this.#node === null) throw new Error(`Node ${this.id} is not running`)
    return this.#node
  }
}
