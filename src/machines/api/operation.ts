/**
 * An **operation** is work that a built-in machine offers to the `quorate-raft` command-line tool. It runs on
 * the member to which the tool is connected, and calls the machine's commands and queries. The operation
 * itself is not replicated.
 */

import type { Encoded } from '../../common/encoding/encoded.ts'
import type { Clock } from '../../common/time/clock.ts'

/** An event as the history stores it (watch/history.ts). */
export interface RetainedEvent {
  readonly key: string
  readonly revision: number
  readonly timestamp: number
  readonly data: Encoded
  /** If present, the row that holds the event's `value`, which `data` then lacks. */
  readonly row?: Encoded | undefined
}

export interface OperationContext<Client, QueryContext> {
  /** The machine, as `node.machines` has it. */
  readonly client: Client
  readonly clock: Clock
  /** Aborted when the operator's connection closes. */
  readonly signal: AbortSignal
  /** Runs a command or a query by its name, even if `client` does not expose it. */
  readonly call: (method: string, ...args: unknown[]) => Promise<unknown>
  /** Long work awaits this between its steps, so that it yields to the event loop. */
  readonly pause: () => Promise<void>
  /** Returns the applied state at the present time. Later commands do not affect the result. */
  readonly capture: () => QueryContext
  /** The events that are retained for watchers (watch/history.ts). Later commands change them. */
  readonly history: {
    /** The sequence number of the oldest retained event, which is 1 if no event has been dropped. */
    readonly first: number
    /** All events of this revision and of later ones are retained. */
    readonly firstCompleteRevision: number
    retained(): readonly RetainedEvent[]
  }
}

export interface Operation {
  /** Whether the operation changes data, so that a read-only member refuses it. */
  readonly isChange: boolean
  /**
   * Yields results that the default codec can encode. `context` is an {@link OperationContext}; the type
   * `never` lets each operation declare its own parameters. The first of `args` is logged: it is a key, a
   * prefix, or an array of objects with a `key`.
   */
  readonly run: (context: never, ...args: never[]) => AsyncIterable<unknown>
}
