/** The dashboard as text: an overview, a row for each node, and the last minute in bars. */

import { leaderOf, overview, type Seen, statusTable } from '../commands/cluster.ts'
import type { Moment } from './history.ts'

const levels = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'] as const

/** Numbers as bars: nothing for 0, the whole height for the largest. */
export function bars(values: readonly (number | null)[]): string {
  const most = Math.max(...values.map((value) => value ?? 0), 0)
  return values
    .map((value) => {
      if (value === null || value <= 0 || most === 0) return levels[0]
      return levels[Math.max(1, Math.round((value / most) * (levels.length - 1)))]
    })
    .join('')
}

/** How many play which part, and whether that is well. */
export function health(seen: readonly Seen[]): string {
  const count = (role: string): number => seen.filter(({ status }) => status?.role === role).length
  const unreachable = seen.filter(({ status }) => status === null).length
  const candidates = count('candidate') + count('pre-candidate')
  return [
    stateOf(seen),
    plural(count('leader'), 'leader'),
    plural(count('follower'), 'follower'),
    plural(candidates, 'candidate'),
    `${unreachable} unreachable`,
  ].join(' · ')
}

/** Healthy is a cluster in which everybody answers, and follows the one leader. */
function stateOf(seen: readonly Seen[]): string {
  const up = seen.flatMap(({ status }) => status ?? [])
  const leader = leaderOf(seen)?.status ?? null
  const voters = (leader ?? up.toSorted((a, b) => b.applied - a.applied)[0])?.voters ?? []
  if (up.filter(({ id }) => voters.includes(id)).length <= voters.length / 2) return 'NO MAJORITY'
  if (leader === null) return 'NO LEADER'
  const following = up.filter((one) => one.role === 'follower' && one.leader === leader.id)
  // One that waits to be added, or was removed, has nobody to follow.
  const members = new Set([...voters, ...leader.learners])
  const outside = up.filter((one) => one.role === 'follower' && !members.has(one.id))
  return new Set([leader, ...following, ...outside]).size === seen.length ? 'HEALTHY' : 'DEGRADED'
}

/** Columns before and behind the bars: with a space each and a minute of bars they make 80. */
const nameWidth = 11
const nowWidth = 7

const plural = (count: number, word: string): string => `${count} ${word}${count === 1 ? '' : 's'}`

/** All lines of the dashboard, none wider than `columns`. */
export function dashboard(
  seen: readonly Seen[],
  moments: readonly Moment[],
  columns: number,
): readonly string[] {
  const width = Math.max(Math.min(60, columns - nameWidth - nowWidth - 2), 10)
  const last = moments.slice(-width)
  const row = (name: string, values: readonly (number | null)[], now: string): string =>
    `${name.padEnd(nameWidth)} ${bars(values).padStart(width)} ${now.padStart(nowWidth)}`
  const now = last.at(-1)
  const number = (value: number | null | undefined, unit = ''): string =>
    value === null || value === undefined
      ? '-'
      : `${value >= 100 ? Math.round(value) : Math.round(value * 10) / 10}${unit}`
  const time = (ms: number | null = null): string =>
    ms !== null && ms >= 1000 ? number(ms / 1000, ' s') : number(ms, ' ms')
  const share = now?.rpcSuccess ?? null
  return [
    `quorate kv  ${health(seen)}`,
    overview(seen),
    '',
    ...statusTable(seen).map((line) => wholeCells(line, columns)),
    '',
    `${`the last ${last.length} s`.padEnd(nameWidth + width + 1)} ${'now'.padStart(nowWidth)}`,
    row(
      'ops/s',
      last.map((moment) => moment.operationsPerSecond),
      number(now?.operationsPerSecond),
    ),
    row(
      'latency p50',
      last.map((moment) => moment.p50),
      time(now?.p50),
    ),
    row(
      'latency p99',
      last.map((moment) => moment.p99),
      time(now?.p99),
    ),
    row(
      'elections',
      last.map((moment) => moment.elections),
      number(now?.elections),
    ),
    row(
      'committed/s',
      last.map((moment) => moment.committedPerSecond),
      number(now?.committedPerSecond),
    ),
    row(
      'RPC success',
      last.map((moment) => moment.rpcSuccess),
      share === null ? '-' : `${(share * 100).toFixed(1)} %`,
    ),
  ].map((line) => line.slice(0, columns))
}

/** Without the cells that do not fit: a part of a process id is the id of another process. */
function wholeCells(line: string, columns: number): string {
  return line.length <= columns ? line : line.slice(0, Math.max(line.lastIndexOf('  ', columns), 0)).trimEnd()
}

/** The same in a line, for logs. */
export function plainLine(seen: readonly Seen[], moment: Moment | undefined, time: Date): string {
  const text = (value: number | null | undefined, unit: string): string =>
    value === null || value === undefined ? `- ${unit}` : `${Math.round(value * 10) / 10} ${unit}`
  return [
    time.toISOString(),
    health(seen),
    overview(seen),
    text(moment?.operationsPerSecond, 'operations/s'),
    `p50 ${text(moment?.p50, 'ms')}`,
    `p99 ${text(moment?.p99, 'ms')}`,
  ].join('  ')
}
