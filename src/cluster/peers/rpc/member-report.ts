/** What each member periodically tells the others about itself. */

import { isNodeId, isObject, isUint } from '../../../base/validate.ts'
import type { Health } from '../../../common/api/health.ts'
import type { LogIndex, NodeId } from '../../../core/types.ts'
import { isMemberList, isMemberName, type Member, withKnownRole } from '../../api/members.ts'
import type { Departure } from '../../runtime/lifecycle.ts'
import type { Fields } from '../identity/fields.ts'
import { type Incarnation, isIncarnation } from '../identity/incarnation.ts'

export interface MemberReport {
  /**
   * Never `split` or `diverged`. Those have separate fields, so that `health` still shows whether the member
   * can vote.
   */
  readonly health: Health
  /** Present while the member itself finds a leader in the cluster that a restore or recovery replaced. */
  readonly hasFoundSplit?: true | undefined
  /** Present while the checksum of the member's state differs from the majority's. */
  readonly hasDiverged?: true | undefined
  /** Present while the member's data directory is missing. */
  readonly hasLostDirectory?: true | undefined
  /**
   * The members to which this member's connection for entries and commands keeps failing. One cause is a
   * wrong MTU, which drops full packets. The field holds only ids and is absent if empty, because a report
   * that filled a packet would be dropped too, and would block the heartbeats behind it.
   */
  readonly failingLinks?: readonly NodeId[] | undefined
  /** Identifies the member's current run, from a start to the stop. */
  readonly incarnation: Incarnation
  /** The wall time at which the cluster was created. The members adopt the earliest one reported. */
  readonly createdAt: number
  readonly applied: LogIndex
  readonly commit: LogIndex
  /** The number of entries that the member knows to be committed, and has not applied. */
  readonly lag: number
  readonly diskLatencyMs: number
  /** Whether the member has recently refused a request with `overloaded`. */
  readonly isOverloaded: boolean
  /** The member's `role` option. */
  readonly role: 'voter' | 'learner'
  readonly zone: string | null
  /** Whether the member is `stopping` and expects to return, or is `leaving` for good. */
  readonly departure: Departure | null
  /**
   * Whether the member has caught up, and is `starting` only until the leader has decided whether the
   * member votes.
   */
  readonly isAwaitingVote: boolean
  /** The latest version of the application that the member supports. */
  readonly version: number
  /** `version`, limited by the member's `holdVersion` option, which keeps a rollback possible. */
  readonly allowedVersion: number
  /** The latest version of quorate's own replicated formats that the member supports. */
  readonly formatLevel: number
  /** The member's version of quorate, which is only displayed. */
  readonly packageVersion: string
  /** The voters in the member's applied configuration, from which a lagging member learns of a new leader. */
  readonly voters: readonly Member[]
  readonly wallTime: number
  /**
   * How far the member's wall clock is ahead of the time on which the members agree, or `null` if the member
   * sees no agreement.
   */
  readonly clockOffsetMs: number | null
  /**
   * The member's estimate of how long the cluster has run, as of `applied`. Leases expire by this time, and a
   * member that restarts in an idle cluster learns it from reports.
   */
  readonly elapsed: number
}

const validators: Readonly<Record<keyof MemberReport, (value: unknown) => boolean>> = {
  // A later release may have more values of `health`, `role` and `departure`.
  health: (value) => typeof value === 'string',
  hasFoundSplit: (value) => value === undefined || value === true,
  hasDiverged: (value) => value === undefined || value === true,
  hasLostDirectory: (value) => value === undefined || value === true,
  failingLinks: (value) => value === undefined || (Array.isArray(value) && value.every(isNodeId)),
  incarnation: isIncarnation,
  createdAt: isUint,
  applied: isUint,
  commit: isUint,
  lag: isUint,
  diskLatencyMs: Number.isFinite,
  isOverloaded: (value) => typeof value === 'boolean',
  role: (value) => typeof value === 'string',
  zone: (value) => value === null || isMemberName(value),
  departure: (value) => value === null || typeof value === 'string',
  isAwaitingVote: (value) => typeof value === 'boolean',
  version: isUint,
  allowedVersion: isUint,
  formatLevel: isUint,
  packageVersion: (value) => typeof value === 'string',
  voters: isMemberList,
  wallTime: Number.isFinite,
  clockOffsetMs: (value) => value === null || Number.isFinite(value),
  elapsed: isUint,
}

/**
 * What the responder knows of a third member: its latest report and that report's age. If there is no report,
 * `ageMs` is the time for which one has been awaited.
 */
export type RelayedReport = readonly [id: NodeId, ageMs: number, report: MemberReport | null]

export interface ReportResponse {
  readonly report: MemberReport
  readonly others: readonly RelayedReport[]
}

export function isMemberReport(value: unknown): boolean {
  return (
    isObject(value) && Object.entries(validators).every(([name, isValid]) => isValid((value as Fields)[name]))
  )
}

/**
 * Replaces values that only a later release knows. An unknown role becomes `learner` and an unknown departure
 * becomes `stopping`, so that they cause neither a promotion nor an eviction. An unknown health is kept for
 * the operator. Like any health except `ready`, it means that the member cannot serve.
 */
export function withKnownValues(report: MemberReport): MemberReport {
  const departure =
    report.departure === null || report.departure === 'leaving' ? report.departure : 'stopping'
  return { ...withKnownRole(report), departure }
}

export function isReportResponse(value: unknown): boolean {
  const { report, others } = (value ?? {}) as Fields
  const isRelayed = (item: unknown): boolean =>
    Array.isArray(item) &&
    isNodeId(item[0]) &&
    isUint(item[1]) &&
    (item[2] === null || isMemberReport(item[2]))
  return isMemberReport(report) && Array.isArray(others) && others.every(isRelayed)
}
