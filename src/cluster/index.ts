/**
 * {@link RaftNode} runs a cluster member on any storage and transport, in Node.js and browsers. It drives a
 * `RawNode`, and replicates a {@link StateMachine}. For a member on the included log and TCP, use `openNode`
 * from `quorate-raft/node`.
 *
 * @example
 * ```ts
 * import { MemNetwork, MemStorage, MemTransport } from 'quorate-raft'
 * import { RaftNode } from 'quorate-raft/cluster'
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
 * @module quorate-raft/cluster
 */

export { type ChangeOptions, RaftNode } from './raft-node.ts'
export type { Consistency, ProposeOptions, ReadOptions } from './operations/node-calls.ts'
export type { StopOptions } from './operations/call-options.ts'
export type { CallOptions, AutopilotOptions, RaftNodeOptions, SnapshotPolicy } from './api/options.ts'
export type { Applied } from './state/command-executor.ts'
export type { Health } from '../common/api/health.ts'
export type { ClusterStatus, MemberStatus } from './operations/cluster-status.ts'
export type { NodeStatus } from './operations/status.ts'
export type { Logger } from '../common/diagnostics/logger.ts'
export type { JobMetrics } from '../common/api/job-metrics.ts'
export type { FollowerMetrics, Latency, MachineMetrics, Metrics } from './api/metrics.ts'
export type { Leadership, LeaderTask } from './requests/leader-tasks.ts'
export type { Member } from './api/members.ts'
export type { MembershipChange } from './state/membership-change.ts'
export type { EventStream, NodeEvent, NodeEvents } from './api/events.ts'
export type { Clock } from '../common/time/clock.ts'
export type {
  ClusterTransport,
  ClusterTransportHandler,
  MinimalClusterTransport,
} from '../transport/cluster-transport.ts'
export * from './errors.ts'
export { bytesCodec, jsonCodec } from '../common/encoding/codecs.ts'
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
} from '../common/api/state-machine.ts'
