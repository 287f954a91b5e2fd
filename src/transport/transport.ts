/** The contract of a transport: what carries messages from node to node. */

import type { PeerMessage } from '../core/messages.ts'
import type { NodeId } from '../core/types.ts'
import type { SnapshotStore } from '../storage/snapshot-store.ts'

/** What a transport tells the node it serves. */
export interface TransportHandler {
  /** A message for this node has arrived: step it. */
  receive(message: PeerMessage): void
  /** A message to `peer` could not be sent, or its connection broke: `RawNode.reportUnreachable`. */
  unreachable(peer: NodeId): void
  /** How sending a MsgSnap to `peer` ended: `RawNode.reportSnapshot`. Told exactly once for each, but for those that one of a later term has overtaken. */
  snapshotSent(peer: NodeId, outcome: 'finish' | 'failure'): void
  /**
   * A peer asks something that is no part of the protocol, such as to propose a command for it: answer it. What is thrown is
   * not told to the peer, which only hears that there is no answer.
   */
  handleRequest?(peer: NodeId, request: Uint8Array): Promise<Uint8Array>
}

/**
 * Carries messages, as well as it can. Raft lives with a network that loses, repeats, delays and reorders (§5: "servers
 * retry RPCs"); what it does not live with is a message that is altered, or that reaches somebody else than it was meant for.
 *
 * - `send` never throws for a peer that is away and never waits: it queues within a bound, and drops beyond.
 * - Messages are handed over: they share entries with the log, and nobody changes them.
 * - The handler is called from outside of `send`, never from within.
 */
export interface Transport {
  /** Bytes of the largest message that it carries, where there is a limit: no command can be larger. */
  readonly maxMessageBytes?: number
  /** Where it finds the bytes of snapshots: the `snapshotStore` of its node has to be the same. `null` if they are in the snapshots. */
  readonly snapshotStore?: SnapshotStore | null
  /** Begins to carry messages to and from node `self`. */
  start(self: NodeId, handler: TransportHandler): Promise<void>
  /** Sends each to its `to`, in this order. The sender is this node: `from` of a forwarded message is who began it. */
  send(messages: readonly PeerMessage[]): void
  /**
   * Asks `to` something that is no part of the protocol. Rejects if no answer comes: then it is not known whether the question
   * has arrived. A transport without this carries the protocol only, and nothing can be forwarded over it. One that has it has to work:
   * a new node waits for answers before it takes part.
   * @param signal - ends the waiting. Who passes one has a time of its own in mind, which may be minutes: no other limit counts then.
   * Once the promise is settled it means nothing any more: it may come again, with another question
   */
  request?(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array>
  /** Where `id` can be reached from now on, as it came with the change of the membership that added it. */
  setPeer?(id: NodeId, address: string): void
  /** `id` is no member any more. What is sent to it may still arrive, but nobody need stay connected to it. */
  releasePeer?(id: NodeId): void
  /** Ends it: nothing is handed to the handler any more. */
  stop(): Promise<void>
}
