/** What the machines of a replica need from the node that runs them. attached.ts implements it. */

import type { EvaluationLimits } from '../../cluster/api/effects.ts'
import { systemClock } from '../../common/time/clock.ts'
import type { TimeInTerm } from '../data/expiry.ts'

export interface Host {
  readonly limits: Pick<EvaluationLimits, 'clock' | 'maxCommandMs'>
  /** Returns this member's estimate of the cluster's time, or `null` if there is no node. */
  now(): TimeInTerm | null
  /** Returns whether this member has caught up with the cluster. */
  isCurrent(): boolean
  /** Returns the names of the members that keep a new application version from taking effect. */
  blockers(): readonly string[]
  /** Returns false if the message was not logged. */
  log(level: 'warn' | 'error', message: string, fields: { machine: string; err?: unknown }): boolean
  /** Reports that a timer, or a step such as a migration, may have become due or is no longer due. */
  dueChanged(): void
  /**
   * Reports a change of the records about a machine's data, such as its version. They decide whether this
   * member's code can use the data, so waiting reads are retried.
   */
  metaChanged(name: string): void
}

/** The limits of commands and queries that run without a node. */
export const noLimits: EvaluationLimits = /* @__PURE__ */ (() => ({
  clock: { ...systemClock, now: () => 0 },
  maxEffectBytes: Infinity,
  maxDataBytes: Infinity,
  maxCommandMs: Infinity,
}))()

/** The host in a unit test, and while a node that is starting restores its data. */
export const noHost: Host = {
  limits: noLimits,
  now: () => null,
  isCurrent: () => true,
  blockers: () => [],
  log: () => false,
  dueChanged() {},
  metaChanged() {},
}
