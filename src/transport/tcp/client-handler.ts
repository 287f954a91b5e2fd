/** The interface between the transport and the code that serves clients. */

import type { Encoded } from '../../common/encoded.ts'
import type { TransportError } from './errors.ts'

export interface Channel {
  readonly queuedBytes: number
  send(message: Encoded): void
  /** Sends a result that other messages may overtake. Returns `false` if there is no room for it. */
  offer?(message: Encoded): boolean
  close(): void
}

export interface Listener {
  /** The memory that a member uses for the watchers of the client. */
  readonly watcherBytes?: number
  onMessage(message: Encoded): void
  onClose(error: TransportError): void
}

/**
 * Serves one connection.
 * @param caller - Names the client in the log.
 * @param names - The names in the client's certificate. Empty unless certificates are in use.
 */
export type Serve = (channel: Channel, caller: string, names: readonly string[]) => Listener

/** Called for each connection. Returns a string if the member cannot serve clients, now or ever. */
export type ClientHandler = () => Serve | 'starting' | 'unsupported'
