/** A member that runs quorate in this process: RaftNode with WalStorage and FramedTransport. */

import { join } from 'node:path'
import { bytesCodec, type LogIndex, type NodeId, RaftNode } from 'quorate'
import { invariants } from 'quorate/testing'
import type { Dialect } from 'quorate/codec'
import { WalStorage } from 'quorate/wal'
import { type AddressBook, FramedTransport, type Tap } from './framed-transport.ts'
import { type Command, encodeCommand, type Dump, InteropMachine } from './machine.ts'
import type { Change, Member, MemberStatus } from './member.ts'
import { timing } from './timing.ts'

export interface QuorateMemberOptions {
  readonly directory: string
  readonly addresses: AddressBook
  readonly dialect: Dialect
  readonly voters: readonly NodeId[]
  readonly tap: Tap
  readonly log: (line: string) => void
}

type Node = RaftNode<Uint8Array, number, string, string>

export class QuorateMember implements Member {
  readonly implementation = 'quorate'
  readonly isForeign = false
  crashReason: string | null = null
  readonly id: NodeId
  readonly #options: QuorateMemberOptions
  readonly #random: () => number
  #timeoutFraction: number | null = null
  #node: Node | null = null
  #storage: WalStorage | null = null
  #machine = new InteropMachine()
  #jointConfigs = 0
  #snapshotsInstalled = 0

  /** @param random - the source of election timeouts and ids */
  constructor(id: NodeId, options: QuorateMemberOptions, random: () => number) {
    this.id = id
    this.#options = options
    this.#random = random
  }

  get isRunning(): boolean {
    return this.#node !== null
  }

  /** Fixes future election timeouts at a point in their range, from 0 (shortest) to just below 1. Null restores randomization. */
  biasElectionTimeout(fraction: number | null): void {
    this.#timeoutFraction = fraction
  }

  async start(): Promise<void> {
    const { directory, addresses, dialect, voters, tap, log } = this.#options
    const path = join(directory, `node-${this.id}`)
    const machine = new InteropMachine()
    const logAt = (level: string) => (_: unknown, message: string) =>
      log(`node ${this.id}: ${level}: ${message}`)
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
      transport: new FramedTransport(addresses, dialect, tap),
      bootstrap: voters.includes(this.id) ? { voters } : undefined,
      codecs: { command: bytesCodec },
      heartbeatIntervalMs: timing.heartbeatIntervalMs,
      electionTimeoutMs: timing.electionTimeoutMs,
      // The scenario takes snapshots explicitly.
      snapshots: false,
      timeoutMs: timing.requestTimeoutMs,
      logger: { info: logAt('info'), warn: logAt('warn'), error: logAt('error') },
      mixedCluster: true,
      // The bias must not apply during `start`, which draws ids that have to be unique.
      random: () => (this.isRunning ? this.#timeoutFraction : null) ?? this.#random(),
      raft: { invariants },
    })
    this.#jointConfigs = 0
    this.#snapshotsInstalled = 0
    node.on('membershipChanged', ({ confState }) => {
      if (confState.votersOutgoing.length > 0) this.#jointConfigs++
    })
    this.crashReason = null
    node.on('fatal', ({ error }) => (this.crashReason = error.message))
    node.on('snapshotInstalled', () => this.#snapshotsInstalled++)
    this.#machine = machine
    this.#node = node
  }

  async kill(): Promise<void> {
    const [node, storage] = [this.#node, this.#storage]
    this.#node = null
    await node?.stop({ transfer: false, timeoutMs: 1 })
    await storage?.close()
  }

  status(): Promise<MemberStatus> {
    const { role, term, leader, commit, applied, firstIndex, lastIndex, confState } =
      this.#runningNode().status()
    return Promise.resolve({
      role,
      term,
      leader,
      commit,
      applied,
      firstIndex,
      lastIndex,
      confState,
      jointConfigs: this.#jointConfigs,
      snapshotsInstalled: this.#snapshotsInstalled,
      machine: this.#machine.fingerprint(),
    })
  }

  dump(): Promise<Dump> {
    return Promise.resolve(this.#machine.dump())
  }

  async write(command: Command): Promise<void> {
    await this.#runningNode().propose(encodeCommand(command))
  }

  read(key: string): Promise<string> {
    return this.#runningNode().read(key)
  }

  async transferLeadership(to: NodeId): Promise<void> {
    await this.#runningNode().transferLeadership(to)
  }

  async changeConfig(changes: readonly Change[]): Promise<void> {
    const { voters, learners } = this.#runningNode().status().confState
    const sets = { voters: new Set(voters), learners: new Set(learners) }
    for (const { type, node } of changes) {
      sets.voters.delete(node)
      sets.learners.delete(node)
      if (type === 'AddNode') sets.voters.add(node)
      if (type === 'AddLearnerNode') sets.learners.add(node)
    }
    await this.#runningNode().changeMembership({
      replace: { voters: [...sets.voters], learners: [...sets.learners] },
    })
  }

  async compact(): Promise<LogIndex> {
    const snapshot = await this.#runningNode().snapshot()
    return snapshot?.index ?? 0
  }

  #runningNode(): Node {
    if (this.#node === null) throw new Error(`Node ${this.id} is not running`)
    return this.#node
  }
}
