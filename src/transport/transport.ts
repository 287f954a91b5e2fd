import type { TransportMessage } from '../core/messages.ts'
import type { NodeId } from '../core/types.ts'

export type { TransportMessage }

/** The callbacks through which a {@link Transport} delivers messages and reports failures to its node. */
export interface TransportHandler {
  /** Receives a message addressed to this node. Pass it to `RawNode.step`. */
  receive(message: TransportMessage): void
  /**
   * Reports that a message to `peer` was dropped or its connection broke. Pass the report
   * to `RawNode.reportUnreachable`.
   */
  unreachable(peer: NodeId): void
  /**
   * Hints that the process of `peer` has ended. If that peer is the leader, a `RaftNode` starts an election
   * at once. The hint may be false, late or repeated, and is optional. Give the hint on evidence such as a
   * refused connection, and not after a timeout. Without the hint, a failover takes one to two
   * election timeouts.
   */
  exited?(peer: NodeId): void
  /**
   * Reports the outcome of sending a MsgSnap to `peer`. Pass the outcome to `RawNode.reportSnapshot`. Called
   * exactly once per snapshot, unless a snapshot from a later term has superseded it or the transport
   * has stopped.
   */
  snapshotSent(peer: NodeId, outcome: 'finish' | 'failure'): void
}

/**
 * Delivers messages between nodes on a best-effort basis. Raft tolerates lost, duplicated, delayed and
 * reordered messages (§5: "servers retry RPCs"), but not corrupted or misrouted ones.
 *
 * - Only complete messages may be delivered. An encoded message that is cut between two fields can still
 *   decode, and a refused vote then becomes a granted vote. `transportSuite` does not check this rule.
 * - A MsgProp must be delivered at most once, because the leader appends every copy. If the transport can
 *   repeat a message, as a broker or a client that retries does, set `disableProposalForwarding` on every
 *   `RawNode`, or deduplicate commands in the application. A `RaftNode` sends no MsgProp.
 * - `send` never blocks, and does not throw when a peer is down. It queues up to a limit and drops the rest.
 * - Messages share their payloads with the log, both when sent and when received. Never modify or transfer a
 *   payload, and do not reuse a buffer that a received message refers to. A payload may be a view of a larger
 *   `ArrayBuffer`, all of which a structured clone would copy, so post `encodeMessage(message).slice()`
 *   instead of the message.
 * - `send` never calls the handler synchronously.
 *
 * This is all that a `RawNode` needs. A `RaftNode` needs a `ClusterTransport`, from `quorate-raft/cluster`.
 * Use `transportSuite` from `quorate-raft/testing` to test an implementation.
 */
export interface Transport {
  /** Starts sending and receiving messages as node `self`. */
  start(self: NodeId, handler: TransportHandler): Promise<void>
  /**
   * Sends each message to its `to`, in order. In a forwarded message, `from` is the originating node, not the
   * forwarding node.
   */
  send(messages: readonly TransportMessage[]): void
  /** Stops the transport. The handler is not called afterward. */
  stop(): Promise<void>
}
