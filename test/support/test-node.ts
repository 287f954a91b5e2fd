/** A single RawNode and its storage, for unit tests that write the messages of its peers by hand. */

import {
  type ConfState,
  type Entry,
  type LogReader,
  MemStorage,
  type Message,
  type MsgStorageAppend,
  type NodeId,
  type PeerMessage,
  RawNode,
  type RaftOptions,
  type ReadState,
  type Ready,
} from 'quorate-raft'
import { invariants } from 'quorate-raft/testing'
import { message } from './messages.ts'

/** Defaults to node 1 of three voters, without pre-vote or checkQuorum. */
export interface TestNodeOptions extends Partial<RaftOptions> {
  readonly voters?: readonly NodeId[]
  readonly learners?: readonly NodeId[]
  readonly storage?: MemStorage
  /** Replaces `storage` for reads by the node. */
  readonly reader?: LogReader
}

export class TestNode {
  readonly storage: MemStorage
  readonly node: RawNode
  readonly applied: Entry[] = []
  readonly reads: ReadState[] = []
  readonly #async: boolean
  #sent: PeerMessage[] = []

  constructor({ voters = [1, 2, 3], learners = [], storage, reader, ...options }: TestNodeOptions = {}) {
    this.#async = options.asyncStorageWrites ?? false
    this.storage = storage ?? MemStorage.bootstrap({ voters, learners })
    const defaults = { id: 1, preVote: false, checkQuorum: false, invariants }
    this.node = new RawNode({ ...defaults, ...options, storage: reader ?? this.storage })
  }

  /** Steps a message and processes all resulting Readys. */
  step(m: Message): ReturnType<RawNode['step']> {
    const dropped = this.node.step(m)
    this.stabilize()
    return dropped
  }

  /** Processes all pending Readys. */
  stabilize(): this {
    while (this.node.hasReady()) this.handleReady(this.node.ready())
    return this
  }

  /** Processes one Ready, including its asynchronous storage requests. */
  handleReady(ready: Ready): void {
    this.#sent.push(...ready.messages)
    if (ready.storageAppend === null) this.storage.append(ready)
    else this.#write(ready.storageAppend)
    this.#sent.push(...ready.persistedMessages)
    this.reads.push(...ready.readStates)
    for (const entry of ready.committedEntries) {
      this.applied.push(entry)
      if (entry.type !== 'EntryNormal') this.node.applyConfChange(entry)
    }
    for (const response of ready.storageApply?.responses ?? []) this.node.step(response)
    if (!this.#async) this.node.advance(ready)
  }

  #write(write: MsgStorageAppend): void {
    this.storage.append({ ...write, mustSync: true })
    for (const response of write.responses) {
      if (response.to === this.node.id) this.node.step(response)
      else this.#sent.push(response as PeerMessage)
    }
  }

  /** Returns and clears the sent messages. */
  takeSent(): PeerMessage[] {
    const sent = this.#sent
    this.#sent = []
    return sent
  }

  /** Returns the sent messages of one type, and clears the sent messages of every type. */
  takeSentOf<T extends PeerMessage['type']>(type: T): Extract<PeerMessage, { type: T }>[] {
    return this.takeSent().filter((m): m is Extract<PeerMessage, { type: T }> => m.type === type)
  }

  /** Campaigns and grants every vote request. */
  elect(): this {
    this.node.campaign()
    this.stabilize()
    for (const { from, to, term } of this.takeSentOf('MsgVote'))
      this.step(message('MsgVoteResp', { from: to, to: from, term }))
    return this
  }

  /** Acknowledges appends until the node sends no more. If `peers` are given, only they respond. */
  acknowledge(...peers: readonly NodeId[]): this {
    for (let sent = this.takeSentOf('MsgApp'); sent.length > 0; sent = this.takeSentOf('MsgApp')) {
      for (const { to, term, session, prevLogIndex, entries } of sent) {
        if (peers.length > 0 && !peers.includes(to)) continue
        const match = prevLogIndex + entries.length
        this.step(message('MsgAppResp', { from: to, to: this.node.id, term, session, match }))
      }
    }
    return this
  }

  get confState(): ConfState {
    return this.node.status().confState
  }
}
