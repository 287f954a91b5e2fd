/** Interfaces that the application implements (§2). */

import type { LogIndex, Term } from '../core/types.ts'

/** The log position of the command being applied. */
export interface ApplyContext {
  readonly index: LogIndex
  readonly term: Term
}

/** Serialized state: a single buffer, or chunks that are read sequentially. */
export type SnapshotBytes = Uint8Array | Iterable<Uint8Array> | AsyncIterable<Uint8Array>

/** An immutable copy or view of the state, which the node serializes while it applies later commands. */
export interface SnapshotView {
  /** Serializes the captured state. It must not read the live state. */
  serialize(): SnapshotBytes | Promise<SnapshotBytes>
  /** Frees the view. Called once, after serialization has completed or failed. */
  release?(): void | Promise<void>
}

/**
 * The replicated application state. It must be deterministic: the same commands in the same order must produce the
 * same state and results on every node. Do not read clocks, random numbers or external state in `apply`.
 *
 * The state lives in memory. After a restart, the node restores the latest snapshot and replays the log.
 */
export interface StateMachine<Command = Uint8Array, Result = unknown, Query = never, QueryResult = never> {
  /**
   * Applies a committed command. Must be synchronous. If it throws, the node stops.
   * @returns the result for the proposer, which receives a copy made by the result codec
   */
  apply(command: Command, context: ApplyContext): Result
  /** Runs a read-only query. The caller receives the return value itself, so do not return mutable internal state. */
  query?(query: Query): QueryResult
  /**
   * Serializes the state (§7). It may be async or a generator: no command is applied until the last chunk has been read.
   * To avoid that pause for a large state, capture a copy and return a {@link SnapshotView}.
   *
   * @example
   * ```ts
   * snapshot() {
   *   const rows = [...this.rows] // The rows themselves must be immutable.
   *   return {
   *     *serialize() {
   *       for (const row of rows) yield encodeRow(row)
   *     },
   *   }
   * }
   * ```
   */
  snapshot(): SnapshotBytes | SnapshotView | Promise<SnapshotBytes | SnapshotView>
  /** Replaces the entire state with a snapshot. No command or query runs until it completes. */
  restore(snapshot: Uint8Array): void | Promise<void>
  /** A streaming alternative to `restore`, used if present. Chunk boundaries may differ from those of `snapshot`. */
  restoreFrom?(snapshot: AsyncIterable<Uint8Array>): Promise<void>
}

/** Serializes values. `decode` must accept the output of `encode` from every application version in the cluster. */
export interface Codec<T> {
  /** Encodes a value. The node copies the returned bytes. */
  encode(value: T): Uint8Array
  /** Decodes a value. The bytes belong to the log: do not retain or modify them. */
  decode(bytes: Uint8Array): T
}
