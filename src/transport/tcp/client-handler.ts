/** The interface between the transport and the code that serves clients. */

import type { TransportError } from './errors.ts'

export interface Channel {
  readonly queuedBytes: number
  send(message: string): void
  /** Sends a result that other messages may overtake. Returns `false` if there is no room for it. */
  offer?(message: string): boolean
  close(): void
}

export interface Listener {
  /** The memory that a member uses for the watchers of the client. */
  readonly watcherBytes?: number
  onMessage(message: string): void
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
