/**
 * A node of a scripted cluster: a RawNode, its storage, and a state machine that concatenates commands.
 *
 * The script runner translates these differences from etcd/raft (ADR 0009):
 *
 * - etcd/raft returns an error for a dropped proposal. quorate returns the reason.
 * - etcd/raft replaces every refused configuration change with an empty entry. quorate does so only for a
 *   forwarded change. On the leader, `proposeConfChange` appends nothing and returns the reason.
 * - etcd/raft returns an error for a response from a node outside the configuration. quorate ignores the
 *   response, and traces it.
 * - etcd/raft's storage returns an error for the compaction of an index that is already compacted. In
 *   quorate, that call has no effect.
 * - etcd/raft returns an error when a removed node receives its own acknowledgment. quorate accepts the
 *   message.
 * - etcd/raft's status shows the configuration of a pending snapshot. quorate's shows the applied
 *   configuration.
 * - The empty entry that replaces a refused configuration change is two bytes larger in etcd/raft.
 */

import {
  type ConfState,
  type Entry,
  type HardState,
  type LogIndex,
  type MsgStorageAppend,
  type MsgStorageApply,
  type NodeId,
  type RaftOptions,
  RawNode,
  type Snapshot,
  type TraceEvent,
} from 'quorate-raft'
import { invariants } from 'quorate-raft/testing'
import type { Raft } from '../../../src/core/raft/state.ts'
import { CommandError } from './args.ts'
import { emptyConfState, ScriptStorage } from './script-storage.ts'

/** The options that a script can set. */
export type NodeOptions = Omit<RaftOptions, 'id' | 'storage' | 'applied'>

/** The defaults of etcd/raft's scripts: no optional features and no limits. */
export const defaults: NodeOptions = {
  electionTick: 3,
  heartbeatTick: 1,
  preVote: false,
  checkQuorum: false,
  readOnly: 'safe',
  maxSizePerMsg: Infinity,
  maxCommittedSizePerReady: Infinity,
  maxUncommittedSize: Infinity,
  maxInflightMsgs: 2 ** 31 - 1,
  maxInflightBytes: Infinity,
  asyncStorageWrites: false,
  disableProposalForwarding: false,
  disableConfChangeValidation: false,
  stepDownOnRemoval: false,
  priority: 0,
}

const emptySnapshot: Snapshot = { index: 0, term: 0, confState: emptyConfState, data: new Uint8Array() }

/** The part of a Ready or MsgStorageAppend that is persisted. */
export interface Write {
  readonly hardState: HardState | null
  readonly entries: readonly Entry[]
  readonly snapshot: Snapshot | null
}

export class ScriptNode {
  readonly id: NodeId
  readonly options: NodeOptions
  readonly storage: ScriptStorage
  raw: RawNode
  /**
   * The active configuration, which etcd/raft prints. Unlike `status().confState`, it reflects a pending
   * snapshot.
   */
  config: ConfState
  /** The queues of the storage threads. */
  appendWork: MsgStorageAppend[] = []
  applyWork: MsgStorageApply[] = []
  /** The state after each applied entry. */
  readonly #history: Snapshot[]
  readonly #refusedIndexes = new Set<LogIndex>()
  /** The internal state of `raw`, which the `invariants` option receives. */
  #raft!: Raft

  /** @param bootstrap - the initial snapshot, or null for empty storage */
  constructor(id: NodeId, options: NodeOptions, bootstrap: Snapshot | null) {
    this.id = id
    this.options = {
      ...options,
      trace: (event) => {
        this.#observe(event)
        options.trace?.(event)
      },
      invariants: (state) => {
        this.#raft = state as Raft
        return invariants(state)
      },
    }
    this.#history = [bootstrap ?? emptySnapshot]
    this.storage = new ScriptStorage(this.#history)
    if (bootstrap !== null) this.storage.install(bootstrap)
    this.raw = new RawNode({ ...this.options, id, storage: this.storage })
    this.config = this.raw.status().confState
  }

  get isAsync(): boolean {
    return this.options.asyncStorageWrites === true
  }

  /** The newest snapshot of the application. */
  get snapshot(): Snapshot {
    return this.#history.at(-1) as Snapshot
  }

  /** Overrides the election timeout, in ticks, until the node next randomizes it. */
  setElectionTimeout(ticks: number): void {
    this.#raft.randomizedElectionTimeout = ticks
  }

  persist({ hardState, entries, snapshot }: Write): void {
    if (hardState !== null) this.storage.setHardState(hardState)
    if (snapshot === null) return this.storage.append(entries)
    if (entries.length > 0) throw new CommandError("can't apply snapshot and entries at the same time")
    this.storage.install(snapshot)
  }

  /** Applies committed entries and takes a snapshot after each. */
  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const { snapshot: before } = this
      const update = entry.type === 'EntryNormal' ? entry.data : (entry.change?.context ?? null)
      const { index, term } = entry
      const confState = entry.type === 'EntryNormal' ? before.confState : this.raw.applyConfChange(entry)
      if (entry.type !== 'EntryNormal') this.storage.setConfig(index, confState)
      const data = new Uint8Array([...before.data, ...(update ?? [])])
      this.#history.push({ index, term, confState, data })
    }
  }

  /**
   * Restarts from storage. Discards pending writes and rolls the state machine back to `applied`, which
   * defaults to the last compacted index.
   */
  restart(applied: LogIndex | undefined): void {
    const { id, options, storage } = this
    const from = applied ?? storage.firstIndex() - 1
    this.raw = new RawNode({ ...options, id, storage, applied: from })
    this.config = this.raw.status().confState
    this.appendWork = []
    this.applyWork = []
    const lastKept = this.#history.findLastIndex(({ index }) => index <= from)
    this.#history.length = Math.max(lastKept, 0) + 1
  }

  #observe(event: TraceEvent): void {
    if (event.type === 'configChanged') this.config = event.confState
    if (event.type === 'confChangeRefused') this.#refusedIndexes.add(event.index)
    if (event.type !== 'entriesAppended') return
    // etcd/raft encodes the empty entry that replaces a refused configuration change with two extra bytes. An
    // empty payload has the same size, so size limits split batches at the same entries.
    for (const entry of event.entries)
      if (this.#refusedIndexes.delete(entry.index)) Object.assign(entry, { data: new Uint8Array() })
  }
}
