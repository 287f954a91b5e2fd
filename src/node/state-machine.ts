/** Interfaces that the application implements (§2). */

import type { LogIndex, Term } from '../core/types.ts'

/** The log position of the command being applied. */
export interface ApplyContext {
  readonly index: LogIndex
  readonly term: Term
}

/** Serialized state: a single buffer, or chunks that are read sequentially. */
export type SnapshotBytes = Uint8Array | Iterable<Uint8Array> | AsyncIterable<Uint8Array>

/**
 * The replicated application state. It must be deterministic: the same commands in the same order must produce the
 * same state and results on every node. Do not read clocks, random numbers or external state in `apply`.
 *
 * The state lives in memory. After a restart, the node restores the latest snapshot and replays the log.
 */
export interface StateMachine<Command = Uint8Array, Result = unknown, Query = never, QueryResult = never> {
  /**
   * Applies a committed command. Must be synchronous. If it throws, the node stops.
   * @returns the result for the proposer. Do not return a reference to internal state: mutating it would make replicas diverge.
   */
  apply(command: Command, context: ApplyContext): Result
  /** Runs a read-only query. Like `apply`, it must not return a reference to internal state. */
  query?(query: Query): QueryResult
  /**
   * Serializes the state as of the last applied command (§7). Chunks may be read while later commands are applied, so
   * copy the state before returning an iterable. Do not make this method a generator: its body would run too late.
   */
  snapshot(): SnapshotBytes
  /** Atomically replaces the state with a snapshot. No command is applied until it completes. */
  restore(snapshot: Uint8Array): void | Promise<void>
  /**
   * Streaming alternative to `restore`, used if present. `query` may be called while it runs, so build the new state
   * separately and replace the old state at the end.
   */
  restoreFrom?(snapshot: AsyncIterable<Uint8Array>): Promise<void>
}

/** Serializes values. `decode` must accept the output of `encode` from every application version in the cluster. */
export interface Codec<T> {
  /** Encodes a value. The node copies the returned bytes. */
  encode(value: T): Uint8Array
  /** Decodes a value. The bytes belong to the log: do not retain or modify them. */
  decode(bytes: Uint8Array): T
}
