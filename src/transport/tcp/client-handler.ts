/** The interface between the transport and the code that serves clients. */

import type { Encoded } from '../../common/encoding/encoded.ts'
import type { TransportError } from './errors.ts'

export interface Channel {
  readonly queuedBytes: number
  send(message: Encoded): void
  /**
   * Queues a result that other messages may overtake, so that large results do not delay the renewal of
   * leases on a slow link. Returns `false` if there is no room for it.
   */
  offer?(message: Encoded): boolean
  close(): void
}

export interface Listener {
  /** The memory of the client's watchers, which counts toward the limit for all clients. */
  readonly watcherBytes?: number
  onMessage(message: Encoded): void
  onClose(error: TransportError): void
}

/** The process that has connected as a client. */
interface Dialer {
  /** Names the client in the log. */
  readonly caller: string
  /** The client names and the member names in the certificate. Empty unless certificates are in use. */
  readonly names: readonly string[]
  /**
   * Whether the certificate has the URI of a member. `names` cannot show this, because a client may have the
   * same name as a member.
   */
  readonly isMember: boolean
}

/** Serves one connection. */
export type Serve = (channel: Channel) => Listener

/**
 * Called for each connection. Returns `'starting'` if the member cannot serve clients yet, `'unsupported'` if
 * it never serves them, and an error if it does not admit this client.
 */
export type ClientHandler = (dialer: Dialer) => Serve | TransportError | 'starting' | 'unsupported'
