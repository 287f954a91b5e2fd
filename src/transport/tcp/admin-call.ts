/** The interface between the transport and the code that serves the `quorate-raft` command. */

/** One request of an operator. */
export interface AdminCall {
  readonly request: Uint8Array
  /** Names the caller in the log: the names in the caller's certificate, if any, and the caller's address. */
  readonly caller: string
  /** The names in the caller's certificate. Empty unless certificates are in use. */
  readonly names: readonly string[]
  /** Aborted when the connection closes. */
  readonly signal: AbortSignal
  /** Sends a part of a download, and waits until the dialer has made room for more. */
  readonly send: (data: Uint8Array) => Promise<void>
}

export interface AdminHandler {
  /** Returns the limit for the request of a connection that has been authenticated. */
  maxRequestBytes(): number
  /** Returns the response to a request. It must not reject. */
  serve(call: AdminCall): Promise<Uint8Array>
}
