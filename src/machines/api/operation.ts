/**
 * An **operation** is work that a built-in machine offers to the `quorate-raft` command. It runs on the
 * member that the command has reached, and combines the machine's commands and queries. Only those are
 * replicated.
 */

import type { Encoded } from '../../common/encoding/encoded.ts'
import type { Clock } from '../../common/time/clock.ts'

/** An event as the history stores it (watch/history.ts). */
export interface RetainedEvent {
  readonly key: string
  readonly revision: number
  readonly timestamp: number
  readonly data: Encoded
  readonly row?: Encoded | undefined
}

export interface OperationContext<Client, QueryContext> {
  /** The machine, as `node.machines` has it. */
  readonly client: Client
  readonly clock: Clock
  /** Aborted when the operator's connection closes. */
  readonly signal: AbortSignal
  /** Runs a command or a query, without the machine's `client`. */
  readonly call: (method: string, ...args: unknown[]) => Promise<unknown>
  /** Long work awaits this between its steps, so that it yields to the event loop. */
  readonly pause: () => Promise<void>
  /** Returns the applied state at the present time. Later commands do not affect the result. */
  readonly capture: () => QueryContext
  /** The events that are retained for watchers (watch/history.ts). Later commands change them. */
  readonly history: {
    /** 1 if no event has been dropped. */
    readonly first: number
    readonly firstCompleteRevision: number
    retained(): readonly RetainedEvent[]
  }
}

export interface Operation {
  /** Whether a read-only member refuses the operation. */
  readonly isChange: boolean
  /**
   * Yields values of the default codec. The first argument is logged: it is a key or a prefix, or an array of
   * objects with a `key`.
   */
  readonly run: (context: never, ...args: never[]) => AsyncIterable<unknown>
}
