/**
 * Type tests, checked by the compiler and never run. Each misuse is paired with valid code, to show that only
 * the misuse is rejected.
 */

import type {
  ConfChange,
  Entry,
  EntryId,
  LogIndex,
  LogReader,
  MemStorage,
  Message,
  MsgApp,
  MsgAppResp,
  NodeId,
  ProposeResult,
  RaftOptions,
  RawNode,
  Ready,
  Status,
  Storage,
  Term,
  Transport,
} from 'quorate-raft'
import { type ClusterTransport, RaftNode, type RefusalReason, type StateMachine } from 'quorate-raft/cluster'
import type { Fence, HeldLock, JobRun, Lock, LocksClient } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import type { TcpTransport } from 'quorate-raft/tcp'
import type { Role } from '../../src/core/raft/role.ts'
import type { ProgressState } from '../../src/core/tracker/progress.ts'

declare const term: Term
declare const index: LogIndex
declare const nodeId: NodeId
declare const storage: MemStorage
declare const ready: Ready
declare const status: Status
declare const response: MsgAppResp
declare const entry: Entry
declare const state: ProgressState
declare const role: Role
declare const result: ProposeResult
declare const node: RawNode
declare const reader: LogReader

// Term, LogIndex and NodeId are distinct types, but each accepts a plain number.
export const id: EntryId = { term, index }
export const byLiterals: EntryId = { term: 1, index: 2 }
export const next: LogIndex = index + 1
// @ts-expect-error -- swapped
export const swapped: EntryId = { term: index, index: term }
// @ts-expect-error -- a node id is not an index
export const wrongIndex: LogIndex = nodeId
// @ts-expect-error -- an index is not a node id
node.transferLeadership(index)
// @ts-expect-error -- a term where an index is expected
storage.term(term)
// @ts-expect-error -- a term and an index confused in a message
export const wrongCommit: Pick<MsgApp, 'commit'> = { commit: term }

// Fields of a union are accessible only after narrowing.
if (response.reject) {
  void response.hint.index
  // @ts-expect-error -- a rejection has no match index
  void response.match
} else {
  void response.match
  // @ts-expect-error -- an acknowledgment has no hint
  void response.hint
}
// @ts-expect-error -- not narrowed
void response.match

if (entry.type === 'EntryNormal') {
  void entry.data
  // @ts-expect-error -- a normal entry has no configuration change
  void entry.change
} else {
  void entry.change
  // @ts-expect-error -- a membership change has no data
  void entry.data
}

if (state.name === 'StateSnapshot') void state.pendingSnapshot
// @ts-expect-error -- only in StateSnapshot
else void state.pendingSnapshot
// @ts-expect-error -- only while replicating
if (state.name === 'StateProbe') void state.inflights

if (role.name === 'leader') void role.progress
// @ts-expect-error -- only a leader tracks progress
else void role.progress
// @ts-expect-error -- only a candidate counts votes
if (role.name === 'follower') void role.votes

if (result.dropped !== undefined) {
  // @ts-expect-error -- a dropped proposal has no index
  const at: LogIndex = result.index
  void at
} else if (result.forwarded === undefined) {
  const at: LogIndex = result.index
  void at
}

// Returned values are deeply read-only.
// @ts-expect-error -- a Ready is read only
ready.mustSync = true
// @ts-expect-error -- read-only array
ready.entries[0] = entry
// @ts-expect-error -- read-only entry
ready.committedEntries[0]!.term = 5
// @ts-expect-error -- read-only message
ready.messages[0]!.to = 3
// @ts-expect-error -- a status is read only
status.confState.voters[0] = 4
// @ts-expect-error -- read-only configuration
storage.confState().confState.voters = []
// @ts-expect-error -- read-only hard state
storage.hardState()!.vote = null

// Options
export const good: RaftOptions = { id: 1, storage, electionTick: 10, readOnly: 'safe' }
export const omitted: RaftOptions = { id: 1, storage, electionTick: undefined }
// @ts-expect-error -- there is no such option
export const misspelt: RaftOptions = { id: 1, storage, electonTick: 10 }
// @ts-expect-error -- a storage is required
export const missingStorage: RaftOptions = { id: 1 }
// @ts-expect-error -- null does not select the default
export const nullOption: RaftOptions = { id: 1, storage, electionTick: null }
// @ts-expect-error -- not a ReadOnlyOption
export const wrongMode: RaftOptions = { id: 1, storage, readOnly: 'lease' }
export const syncStorage: RaftOptions = { id: 1, storage: { ...reader, lastIndex: () => 1 } }
export const asyncStorage: RaftOptions = {
  id: 1,
  // @ts-expect-error -- a storage is read synchronously
  storage: { ...reader, lastIndex: () => Promise.resolve(1) },
}

// Method arguments
// @ts-expect-error -- bytes, not text
node.propose('text')
// @ts-expect-error -- expects an array of payloads
node.proposeBatch(new Uint8Array(3))
// @ts-expect-error -- a Ready, not part of one
node.advance({ entries: [] })
// @ts-expect-error -- expects a configuration change entry
node.applyConfChange({ type: 'EntryNormal', term: 1, index: 2, data: null })
// @ts-expect-error -- not a SnapshotOutcome
node.reportSnapshot(2, 'ok')
// @ts-expect-error -- an election is started by campaign()
node.step({ type: 'MsgHup' })
// @ts-expect-error -- only storage responses can be stepped
node.step(ready.storageAppend!)
// @ts-expect-error -- internal state is private
void node.raft

// Messages and configuration changes have exactly their declared fields.
export const heartbeat: Message = { type: 'MsgHeartbeat', from: 2, to: 1, term: 1, commit: 1, context: null }
// @ts-expect-error -- a heartbeat carries no entries
export const withEntries: Message = { ...heartbeat, type: 'MsgHeartbeat', entries: [] }
// @ts-expect-error -- `from` is required
export const missingSender: Message = { type: 'MsgTimeoutNow', to: 1, term: 1 }
// @ts-expect-error -- a proposal has no term
export const withTerm: Message = { type: 'MsgProp', from: 2, to: 1, term: 1, entries: [] }
export const change: ConfChange = { version: 1, type: 'AddNode', nodeId: 4, context: null }
// @ts-expect-error -- a single change has no transition
export const mixed: ConfChange = { version: 1, type: 'AddNode', nodeId: 4, context: null, transition: 'auto' }
// @ts-expect-error -- version 2 requires `changes`
export const single: ConfChange = { version: 2, transition: 'auto', nodeId: 4, context: null }

// Custom storage
export const custom: Storage = storage
// @ts-expect-error -- the write methods are required
export const readOnly: Storage = {
  hardState: () => null,
  confState: () => storage.confState(),
  firstIndex: () => 1,
  lastIndex: () => 0,
  term: () => 0,
  entries: () => [],
  snapshot: () => 'temporarily-unavailable',
}

// Custom transports
declare const plain: Transport
declare const minimal: Transport & Pick<ClusterTransport, 'request'>
declare const complete: ClusterTransport
declare const stateMachine: StateMachine<number, number>
void RaftNode.start({ name: 'a', stateMachine, storage, transport: complete })
void RaftNode.start({ id: 1, stateMachine, storage, transport: minimal })
// @ts-expect-error -- a named node needs `advertisedAddress`, `discover` and `setPeer`
void RaftNode.start({ name: 'a', stateMachine, storage, transport: minimal })
// @ts-expect-error -- every node needs `request`
void RaftNode.start({ id: 1, stateMachine, storage, transport: plain })
void openNode({ name: 'a', directory: 'data', stateMachine, transport: complete })
// @ts-expect-error -- the node of `openNode` is named
void openNode({ name: 'a', directory: 'data', stateMachine, transport: minimal })

// A storage in place of a directory
void openNode({ name: 'a', storage, stateMachine, transport: complete })
void openNode({ name: 'a', storage, directory: 'data', stateMachine })
void openNode({ name: 'a', storage, machines: {} }).then((member) => member.machines)
// @ts-expect-error -- the log needs a directory or a storage
void openNode({ name: 'a', stateMachine })
// @ts-expect-error -- `wal` applies only to a directory
void openNode({ name: 'a', storage, directory: 'data', wal: {}, stateMachine })
// @ts-expect-error -- machines are in memory, so they need no directory
void openNode({ name: 'a', storage, directory: 'data', machines: {} })

// TCP
declare const tcp: TcpTransport
tcp.releasePeer(nodeId)
// @ts-expect-error -- only the transport itself removes a peer
void tcp.removePeer

// Locks
declare const locks: LocksClient
void (locks.request('a', { ifAvailable: false }, ({ token }) => token) satisfies Promise<number>)
void (locks.request('a', { ifAvailable: true }, ({ token }) => token) satisfies Promise<number | null>)
// @ts-expect-error -- the result is `null` if the lock is taken
void (locks.request('a', { ifAvailable: true }, () => 1) satisfies Promise<number>)

// Fences
declare const held: HeldLock
declare const frozen: Readonly<Lock>
declare const run: JobRun
declare const fenced: (fence: Fence) => void
fenced(held)
fenced(frozen)
fenced(run)
void locks.request('a', fenced)
void locks.election('a').run(fenced)
void locks.election('a').run((leadership: { token: number; signal: AbortSignal }) => leadership.token)
// @ts-expect-error -- only the library creates a fence
fenced({ token: held.token, signal: held.signal })
// @ts-expect-error -- a copy of a lock is no fence
fenced({ ...held })
// @ts-expect-error -- a copy of a job's argument is no fence
fenced({ ...run })

// Refusals
void ('timeout' satisfies RefusalReason)
type PeerReason = 'not-leader' | 'leadership-lost' | 'transferring' | 'unreachable' | 'name-in-use'
declare const exposedReason: Extract<RefusalReason, PeerReason>
void (exposedReason satisfies never)
