/**
 * Raft consensus. {@link RaftNode} replicates a state machine over a storage and a transport, and
 * {@link RaftHost} runs many such groups in one process. {@link RawNode} is the synchronous core, for applications that
 * manage timers and I/O themselves.
 *
 * @example
 * ```ts
 * import { MemStorage, RaftNode } from 'quorate'
 * import { MemNetwork, MemTransport } from 'quorate/testing'
 *
 * // A cluster of one node, in memory. For a durable node, use `openNode` from `quorate/node`.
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
export type { InitialMembership } from './storage/validate.ts'

export type { InvariantCheck, RaftOptions, ReadOnlyOption } from './core/options.ts'
export { type Random, seededRandom } from './core/random.ts'
export type { Ready } from './core/ready.ts'
export type { ProgressStatus, Status } from './core/status.ts'
export type {
  Appended,
  CampaignResult,
  ConfChangeResult,
  Dropped,
  Forwarded,
  ProposeResult,
  ReadIndexResult,
  Refused,
  TransferResult,
} from './core/raw-node.ts'
export type { BootstrapPeer } from './core/raft/bootstrap.ts'
export type { SnapshotOutcome } from './core/raft/snapshot.ts'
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

export type { Compacted, LogReader, StoredConfState, Unavailable } from './core/log/log-reader.ts'
export { checkedEntrySize as entrySize } from './core/validate.ts'
export type { AsyncStorage, SharedStorage, Storage, WriteBatch } from './storage/storage.ts'
export type { SnapshotRef, SnapshotStore } from './storage/snapshot-store.ts'
export type { Transport, TransportHandler, TransportMessage } from './transport/transport.ts'
export {
  type ChangeOptions,
  type Consistency,
  type EventOptions,
  type ProposeOptions,
  RaftNode,
  type ReadOptions,
} from './node/raft-node.ts'
export type { StopOptions } from './node/operations/call-options.ts'
export type {
  CallOptions,
  Codecs,
  AutopilotOptions,
  BootstrapOptions,
  RaftNodeOptions,
  SnapshotPolicy,
} from './node/api/options.ts'
export type { Applied } from './node/state/applier.ts'
export type { Health } from './node/api/health.ts'
export type { ClusterStatus, MemberStatus } from './node/operations/cluster-status.ts'
export type { NodeStatus } from './node/operations/status.ts'
export type { LogFields, Logger } from './node/api/logger.ts'
export type { FollowerMetrics, Latency, Metrics } from './node/api/metrics.ts'
export type { Leadership, LeaderTask } from './node/requests/leader-tasks.ts'
export type { Session } from './node/operations/session.ts'
export type { SessionId, RequestId } from './node/state/envelope.ts'
export type { Member } from './node/api/members.ts'
export type { MembershipChange } from './node/state/membership.ts'
export type { EventStream, Listener, NodeEvent, NodeEvents } from './node/api/events.ts'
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
  WipedNodeError,
  ShutdownTimeoutError,
  ShutOutError,
} from './node/api/errors.ts'
export { RaftHost, type ReplicaInfo } from './host/raft-host.ts'
export type { CreateGroupOptions, GroupInfo, MoveOptions } from './host/group-admin.ts'
export type { HostMetrics } from './host/host-metrics.ts'
export type { RaftHostOptions } from './host/options.ts'
export type { DegradedGroup } from './host/host-health.ts'
export type { HostPeerMetrics } from './host/link.ts'
export { GroupError } from './host/errors.ts'
export { MemSharedStorage } from './host/mem-shared-storage.ts'
export {
  type ArgumentSchemas,
  type ArgumentsOf,
  type CommandContext,
  defineMachine,
  type Handlers,
  type Machine,
  type MachineClients,
  type MachineDefinition,
  type Machines,
  type QueryContext,
  type Uninferred,
} from './machines/definition.ts'
export type { MachineCall } from './machines/call.ts'
export type {
  ClientContext,
  CommonMethods,
  MachineCallOptions,
  MachineClient,
  MachineMethods,
} from './machines/client.ts'
export { LockLostError, PositionError } from './machines/errors.ts'
export type { HistoryOptions } from './machines/history.ts'
export {
  combineMachines,
  type HasMachines,
  type MachineHost,
  type MachineNode,
  type WithMachines,
} from './machines/options.ts'
export type { SchemaResult, StandardSchema } from './machines/schema.ts'
export type { TimerOptions } from './machines/timers.ts'
export type { Watched, WatchOptions } from './machines/watchers.ts'
export type { HeldLock, Lock } from './machines/built-in/lease.ts'
export {
  type LockInfo,
  type LockOptions,
  locks,
  type LocksClient,
  type WaitingLockOptions,
} from './machines/built-in/locks.ts'
export {
  type ListOptions,
  map,
  type MapChange,
  type MapClient,
  type MapMethods,
  type MapOptions,
  type MapUpdate,
  type SetOptions,
} from './machines/built-in/map.ts'
export {
  type Calendar,
  type JobRun,
  type ScheduleOptions,
  scheduler,
  type SchedulerClient,
} from './machines/built-in/scheduler.ts'
export { bytesCodec, jsonCodec } from './node/api/codecs.ts'
export type {
  ApplyContext,
  Revision,
  VersionContext,
  ClusterTime,
  Awaitable,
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
  Brand,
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
  MsgAppRespAccept,
  MsgAppRespReject,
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
  ReplicationSessionId,
  StorageResponse,
} from './core/messages.ts'
