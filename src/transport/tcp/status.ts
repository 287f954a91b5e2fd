import type { NodeId } from '../../core/types.ts'
import type { PeerAddress } from './address.ts'

/**
 * Connection state and traffic counters for one peer. Counters start at zero with the transport.
 * @experimental
 */
export interface TcpPeerStatus {
  readonly id: NodeId
  /** The address to dial, or `null` if unknown. */
  readonly address: PeerAddress | null
  /** Whether an outbound connection for messages is open. */
  readonly isConnected: boolean
  /**
   * Whether the bulk connection, which carries entries and commands, has kept failing for more than 5 seconds
   * while the peer answers on the connection for heartbeats. With the default timeouts, it is cleared 15
   * seconds after the last failure.
   */
  readonly isBulkFailing: boolean
  /** Bytes queued for sending, excluding kernel buffers. */
  readonly queuedBytes: number
  /** Messages and requests accepted for sending. They may have been lost afterward. */
  readonly sentMessages: number
  /** Payload bytes of `sentMessages`. */
  readonly sentBytes: number
  /** Messages, requests and responses received. */
  readonly receivedMessages: number
  /** Payload bytes of `receivedMessages`. */
  readonly receivedBytes: number
  /** Messages dropped without being queued. */
  readonly droppedMessages: number
  /** Requests awaiting a response. */
  readonly pendingRequests: number
  /** Round-trip time of the latest ping, or `null` if none has completed on the current connection. */
  readonly rttMs: number | null
  /** The most recent error message, or `null`. Not cleared on recovery. */
  readonly lastError: string | null
}

export class PeerStats {
  sentMessages = 0
  sentBytes = 0
  receivedMessages = 0
  receivedBytes = 0
  dropped = 0

  recordSent(bytes: number): void {
    this.sentMessages++
    this.sentBytes += bytes
  }

  recordReceived(bytes: number): void {
    this.receivedMessages++
    this.receivedBytes += bytes
  }
}
