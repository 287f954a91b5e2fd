/**
 * The Raft library, for Node.js and browsers.
 *
 * - {@link RawNode} is the synchronous core, for applications that manage timers and I/O themselves.
 * - {@link Storage} and {@link Transport} are the pluggable interfaces. {@link MemStorage} and {@link MemTransport}
 *   implement them in memory.
 * - {@link RaftNode} drives a `RawNode`, and replicates a state machine over any storage and transport.
 *
 * For a durable node on TCP, use `openNode` from `quorate/node`.
 *
 * @example
 * ```ts
 * import { MemStorage, RawNode } from 'quorate'
 *
 * // A cluster of one node, so there are no messages to send.
 * const storage = MemStorage.bootstrap({ voters: [1] })
 * const raw = new RawNode({ id: 1, storage })
 *
 * function processReady(): void {
 *   while (raw.hasReady()) {
 *     const ready = raw.ready()
 *     storage.append(ready)
 *     for (const entry of ready.committedEntries)
 *       if (entry.type === 'EntryNormal' && entry.data !== null)
 *         console.log(new TextDecoder().decode(entry.data))
 *     raw.advance(ready)
 *   }
 * }
 *
 * raw.campaign()
 * processReady()
 * raw.propose(new TextEncoder().encode('hello'))
 * processReady()
 * ```
 *
 * ```text
 * hello
 * ```
 *
 * @example
 * ```ts
 * import { MemNetwork, MemStorage, MemTransport, RaftNode } from 'quorate'
 *
 * let total = 0
 * const node = await RaftNode.start({
 *   name: 'a',
 *   storage: new MemStorage(),
 *   transport: new MemTransport(new MemNetwork(), { address: 'a' }),
 *   stateMachine: {
 *     apply: (amount: number) => (total += amount),
 *     snapshot: () => new TextEncoder().encode(String(total)),
 *     restore: (bytes) => void (total = Number(new TextDecoder().decode(bytes))),
 *   },
 * })
 * console.log((await node.propose(5)).result)
 * await node.stop()
 * ```
 *
 * ```text
 * 5
 * ```
 *
 * @module quorate
 */

export { RawNode } from './core/raw-node.ts'
export { MemStorage } from './storage/mem-storage.ts'
export { bootstrapBatch, type InitialMembership } from './storage/bootstrap-batch.ts'
export {
  MemNetwork,
  type MemNetworkOptions,
  MemTransport,
  type MemTransportOptions,
} from './transport/mem-transport.ts'

export type { InvariantCheck, RaftOptions } from './core/options.ts'
export { type Random, seededRandom } from './core/random.ts'
export type { Ready } from './core/ready.ts'
export type { ProgressStatus, Status } from './core/status.ts'
export type {
  CampaignResult,
  ConfChangeResult,
  ProposeResult,
  ReadIndexResult,
  TransferResult,
} from './core/raw-node.ts'
export type { BootstrapPeer } from './core/raft/bootstrap.ts'
export type { TransferRefusal } from './core/raft/transfer.ts'
export type {
  ConfChangeRefusal,
  DropReason,
  ElectionReason,
  ElectionRefusal,
  Trace,
  TraceEvent,
  VoteRejectReason,
} from './core/trace.ts'

export type { LogReader, StoredConfState } from './core/log/log-reader.ts'
export { checkedEntrySize as entrySize } from './core/validate.ts'
export type { AsyncStorage, Storage, WriteBatch } from './storage/storage.ts'
export type { SnapshotRef, SnapshotStore } from './storage/snapshot-store.ts'
export type { Transport, TransportHandler, TransportMessage } from './transport/transport.ts'
export {
  type ChangeOptions,
  type Consistency,
  type ProposeOptions,
  RaftNode,
  type ReadOptions,
} from './node/raft-node.ts'
export type { StopOptions } from './node/operations/call-options.ts'
export type { CallOptions, AutopilotOptions, RaftNodeOptions, SnapshotPolicy } from './node/api/options.ts'
export type { Applied } from './node/state/applier.ts'
export type { Health } from './node/api/health.ts'
export type { ClusterStatus, MemberStatus } from './node/operations/cluster-status.ts'
export type { NodeStatus } from './node/operations/status.ts'
export type { Logger } from './node/api/logger.ts'
export type { FollowerMetrics, JobMetrics, Latency, Metrics } from './node/api/metrics.ts'
export type { Leadership, LeaderTask } from './node/requests/leader-tasks.ts'
export type { Session } from './node/operations/session.ts'
export type { SessionId, RequestId } from './node/state/envelope.ts'
export type { Member } from './node/api/members.ts'
export type { MembershipChange } from './node/state/membership.ts'
export type { EventStream, NodeEvent, NodeEvents } from './node/api/events.ts'
export type { Clock } from './node/util/clock.ts'
export {
  BackupError,
  CommandRejectedError,
  IncompleteChangeError,
  JoinError,
  OutcomeUnknownError,
  RefusedError,
  type RefusalReason,
  ResultCodecError,
  StateMachineError,
  StateMismatchError,
  VersionError,
  ShutdownTimeoutError,
  ShutOutError,
} from './node/api/errors.ts'
export { bytesCodec, jsonCodec } from './node/api/codecs.ts'
export type {
  ApplyContext,
  Revision,
  VersionContext,
  ClusterTime,
  Codec,
  DurableStateMachine,
  SnapshotBytes,
  SnapshotView,
  StateMachine,
} from './node/api/state-machine.ts'

export {
  ConfChangeError,
  type ConfChangeRule,
  InvariantError,
  LogLostError,
  MessageError,
  OptionsError,
  RaftError,
  type RaftErrorCode,
  ReadyMisuseError,
  StorageError,
  UsageError,
} from './core/errors.ts'

export type {
  ByteCount,
  ConfChange,
  ConfChangeEntry,
  ConfChangeProposal,
  ConfChangeSingle,
  ConfChangeTransition,
  ConfChangeType,
  ConfChangeV1,
  ConfChangeV2,
  ConfState,
  Entry,
  EntryConfChange,
  EntryConfChangeV2,
  EntryId,
  EntryNormal,
  HardState,
  LogIndex,
  NodeId,
  ReadState,
  RoleName,
  Snapshot,
  SoftState,
  Term,
} from './core/types.ts'
export type {
  HeartbeatContext,
  Message,
  MsgApp,
  MsgAppResp,
  MsgHeartbeat,
  MsgHeartbeatResp,
  MsgPreVote,
  MsgPreVoteResp,
  MsgProp,
  MsgReadIndex,
  MsgReadIndexResp,
  MsgSnap,
  MsgStorageAppend,
  MsgStorageAppendResp,
  MsgStorageApply,
  MsgStorageApplyResp,
  MsgTimeoutNow,
  MsgTransferLeader,
  MsgVote,
  MsgVoteResp,
  PeerMessage,
  ProposedEntry,
  StorageResponse,
} from './core/messages.ts'
