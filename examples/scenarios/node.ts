/** A node: RawNode (consensus), MemStorage (log), KvStore (state machine) and the Ready loop between them. */

import type {
  ConfChangeResult,
  ConfChangeSingle,
  Entry,
  LogIndex,
  MemStorage,
  NodeId,
  PeerMessage,
  ProposeResult,
  RaftOptions,
  RawNode,
  Status,
  TransferResult,
} from 'quorate-raft'
import { type Report, ReportingRawNode } from './activity.ts'
import { type Command, encodeCommand } from './command.ts'
import { KvStore } from './kv-store.ts'
import { type Read, PendingReads } from './reads.ts'

type Options = Omit<RaftOptions, 'storage'>

/** The caller supplies ticks and delivers messages. */
export class DemoNode {
  readonly id: NodeId
  readonly store = new KvStore()
  /** The index of the last snapshot received from a leader. */
  installedSnapshot: LogIndex | null = null
  readonly #storage: MemStorage
  readonly #raw: RawNode
  readonly #reads: PendingReads
  readonly #report: Report

  /**
   * @param storage - Bootstrapped for an initial member, empty for a joining node, or reused on restart.
   * @param incarnation - A number that is unique to this start of the node.
   * @param report - Receives the lines of `--ready`. An application needs no such callback.
   */
  constructor(storage: MemStorage, options: Options, incarnation: number, report: Report) {
    this.id = options.id
    this.#storage = storage
    this.#report = report
    this.#reads = new PendingReads(incarnation)
    // Restore the snapshot first. The Ready loop then replays the committed entries that follow it.
    const snapshot = storage.snapshot()
    if (snapshot !== 'temporarily-unavailable') this.store.restore(snapshot.data)
    this.#raw = new ReportingRawNode({ ...options, storage }, report)
  }

  status(): Status {
    return this.#raw.status()
  }

  /** Advances the logical clock that drives election timeouts and heartbeats. */
  tick(): void {
    this.#raw.tick()
  }

  /** Processes a message from a peer. */
  step(message: PeerMessage): void {
    this.#raw.step(message)
  }

  campaign(): void {
    this.#raw.campaign()
  }

  /** Proposes a command. On the leader, the result has the entry's index; it is not committed yet. */
  propose(command: Command): ProposeResult {
    return this.#raw.propose(encodeCommand(command))
  }

  /** Proposes a membership change. Multiple changes use joint consensus (thesis §4.3). */
  proposeMembership(changes: readonly ConfChangeSingle[]): ConfChangeResult {
    return this.#raw.proposeConfChange({ version: 2, transition: 'auto', changes, context: null })
  }

  /** Starts a linearizable read. See {@link Read}. */
  read(key: string): Read {
    return this.#reads.begin(this.id, key, (context) => this.#raw.readIndex(context))
  }

  transferLeadership(target: NodeId): TransferResult {
    return this.#raw.transferLeadership(target)
  }

  /** Reports whether a snapshot reached `id`, so that replication to it can resume. */
  reportSnapshot(id: NodeId, outcome: 'finish' | 'failure'): void {
    this.#raw.reportSnapshot(id, outcome)
  }

  /** Replaces the applied entries with a snapshot (§7). Returns the snapshot's index. */
  compact(): LogIndex {
    const { applied, confState } = this.status()
    this.#storage.createSnapshot(applied, confState, this.store.snapshot())
    this.#storage.compact(applied)
    return applied
  }

  /** Runs the Ready loop until no work is left. The order of the steps matters for safety. */
  drainReady(send: (messages: readonly PeerMessage[]) => void): void {
    // One Ready can produce another: the leader's own write may complete a quorum.
    while (this.#raw.hasReady()) {
      const ready = this.#raw.ready()

      // 1. Send `messages`. They do not depend on this node's disk, so the leader and its followers can
      //    write an entry in parallel (thesis §10.2.1).
      send(ready.messages)
      this.#report({ type: 'send', messages: ready.messages })

      // 2. Store HardState, entries and snapshot atomically, with fsync if `mustSync` is set. A partial
      //    write could leave a vote without its term, or a gap in the log (figure 2: "persistent state").
      this.#storage.append(ready)
      this.#report({ type: 'store', write: ready })

      // 3. Send `persistedMessages`: votes and append acknowledgments. If they were sent before the write,
      //    a crash could let this node vote twice in one term (§5.2).
      send(ready.persistedMessages)
      this.#report({ type: 'sendAfterWrite', messages: ready.persistedMessages })

      // 4. Restore the snapshot, if there is one (§7), and then apply the committed entries in order (§5.3).
      //    They may include entries that step 2 has stored.
      if (ready.snapshot !== null) {
        this.store.restore(ready.snapshot.data)
        this.installedSnapshot = ready.snapshot.index
      }
      for (const entry of ready.committedEntries) this.#apply(entry)
      this.#report({ type: 'apply', snapshot: ready.snapshot, entries: ready.committedEntries })

      // 5. Call `advance`. It verifies the write from step 2, and only then does the leader count its own
      //    copy of the entries toward the quorum.
      this.#raw.advance(ready)
      this.#report({ type: 'advance', ready })

      // A read that the leader has confirmed completes once its index is applied (thesis §6.4).
      this.#reads.confirm(ready.readStates)
      this.#reads.complete(this.status().applied, this.store)
    }
  }

  #apply(entry: Entry): void {
    if (entry.type !== 'EntryNormal') this.#raw.applyConfChange(entry)
    // Skip the empty entry that starts each leader's term (§8).
    else if (entry.data !== null) this.store.apply(entry.data)
  }
}
