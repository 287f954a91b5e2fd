import type { TransportMessage } from '../core/messages.ts'
import type { NodeId } from '../core/types.ts'

export type { TransportMessage }

/** The callbacks through which a {@link Transport} delivers messages and reports failures to its node. */
export interface TransportHandler {
  /** Receives a message addressed to this node. Pass it to `RawNode.step`. */
  receive(message: TransportMessage): void
  /**
   * Reports that a message to `peer` was dropped or its connection broke. Pass it to
   * `RawNode.reportUnreachable`.
   */
  unreachable(peer: NodeId): void
  /**
   * Reports the outcome of sending a MsgSnap to `peer`. Pass it to `RawNode.reportSnapshot`. Called exactly
   * once per snapshot, unless a snapshot from a later term has superseded it.
   */
  snapshotSent(peer: NodeId, outcome: 'finish' | 'failure'): void
  /**
   * Handles a peer's {@link Transport.request} and returns the response. If it throws, the peer's request
   * fails, but the error itself is not sent.
   * @param peerName - The member name that the transport has authenticated, if any.
   */
  handleRequest?(peer: NodeId, request: Uint8Array, peerName?: string): Promise<Uint8Array>
  /**
   * Returns the response to a peer's {@link Transport.discover}. It is smaller than 64 KiB.
   * @param inviter - The peer's `advertisedAddress`, only if it has passed `isInvitation`.
   */
  describe?(inviter?: string): Uint8Array
}

/**
 * Delivers messages between nodes on a best-effort basis. Raft tolerates lost, duplicated, delayed and
 * reordered messages (§5: "servers retry RPCs"), but not corrupted or misrouted ones.
 *
 * - `send` never blocks, and does not throw when a peer is down. It queues up to a limit and drops the rest.
 * - Messages share their entries with the log and must not be mutated.
 * - `send` never calls the handler synchronously.
 *
 * Use `transportSuite` from `quorate/testing` to test an implementation.
 */
export interface Transport {
  /** Maximum size of a message in bytes, if there is one. It also limits the size of a command. */
  readonly maxMessageBytes?: number
  /** The address at which peers reach this node. Read it after `start`. Required by named nodes. */
  readonly advertisedAddress?: string | null
  /**
   * Starts sending and receiving messages as node `self`. A named node that has lost its storage or is shut out may call it
   * again with another id. The transport then keeps its address, and no longer sends or receives anything under the earlier id.
   */
  start(self: NodeId, handler: TransportHandler): Promise<void>
  /**
   * Sends each message to its `to`, in order. In a forwarded message, `from` is the originating node, not
   * this one.
   */
  send(messages: readonly TransportMessage[]): void
  /**
   * Sends a request outside the Raft protocol and resolves with the response. `RaftNode` requires this
   * method, and sends requests of up to about 1 MiB, or one command if larger. The caller does not modify
   * `request` afterward.
   *
   * A request must reach the peer's handler at most once, so a transport must not retry it. If the promise
   * rejects, the peer may still have handled the request. Set `mayHaveArrived: false` on the error only if
   * the request never reached the handler and never will; the caller can then retry it safely.
   * @param signal - Cancels the request, and replaces any timeout of the transport. It may be aborted already.
   * The caller may reuse the signal, so stop listening to it once the promise settles.
   * @param isUrgent - Marks a small request that should not wait behind large ones. `RaftNode` sends its reports and
   * hellos this way. A transport may ignore it.
   */
  request?(to: NodeId, request: Uint8Array, signal?: AbortSignal, isUrgent?: boolean): Promise<Uint8Array>
  /**
   * Returns whether a pending request with this `signal` is still on its way to `to`, in a queue or on the network. The
   * timeout of a large request starts only once this returns false, so the transport must fail a request that makes no
   * progress. Without this method, a link must carry 1 MiB within four election timeouts.
   */
  isInTransit?(to: NodeId, signal: AbortSignal): boolean
  /**
   * Asks the node at `address` to describe its cluster, and resolves with the result of that node's
   * {@link TransportHandler.describe}. It works before `start`, and is authenticated like any connection.
   * Required by named nodes.
   *
   * Set `isPermanent: true` on the error if retrying cannot help: the node belongs to another cluster, its
   * credentials do not match, or it is not a quorate node.
   * @param signal - Cancels the operation.
   * @param isInvitation - Passes this transport's `advertisedAddress` to `describe`, so that a node with an empty storage
   * can join this one. It is set only after `start`.
   */
  discover?(address: string, signal?: AbortSignal, isInvitation?: boolean): Promise<Uint8Array>
  /**
   * Returns the addresses of all nodes that `address` stands for, such as one for each DNS record of its host name. Nodes
   * call it before each `discover`. Without this method, or if it rejects, they use `address` itself.
   */
  resolve?(address: string): Promise<readonly string[]>
  /**
   * Sets the address of node `id`, as recorded in the cluster's configuration.
   * @param name - The member's name. A transport that authenticates names accepts `id` only under this name.
   */
  setPeer?(id: NodeId, address: string, name?: string): void
  /** Throws if `setPeer` would reject the address. RaftNode calls it before it replicates an address. */
  validateAddress?(id: NodeId, address: string): void
  /**
   * Signals that node `id` has left the cluster, so the connection to it need not be kept open. Messages may
   * still be sent to it.
   */
  releasePeer?(id: NodeId): void
  /**
   * Sets the names that the cluster has revoked. A transport that authenticates names must close their connections, and
   * refuse new ones in both directions, including those of `discover`. It may be called before `start`.
   */
  setRevoked?(names: readonly string[]): void
  /** Stops the transport. The handler is not called afterward. */
  stop(): Promise<void>
}
