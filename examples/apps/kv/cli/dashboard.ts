/** Renders the output of `watch`. */

import {
  findLeader,
  formatStatusTable,
  formatSummary,
  isQuorumLost,
  type NodeInfo,
  reachableStatuses,
} from './cluster-status.ts'
import { type Sample, type Statistics, summarize, windowSeconds } from './sampler.ts'

const labelWidth = 11
const valueWidth = 9

type Format = (value: number) => string

const charts: readonly [label: string, field: keyof Statistics, format: Format][] = [
  ['ops/s', 'operationsPerSecond', formatNumber],
  ['latency avg', 'average', formatDuration],
  ['latency p50', 'p50', formatDuration],
  ['latency p99', 'p99', formatDuration],
  ['elections', 'elections', formatNumber],
  ['committed/s', 'committedPerSecond', formatNumber],
  ['RPC success', 'rpcSuccess', (ratio) => `${(ratio * 100).toFixed(1)}%`],
]

/** Returns the lines of the dashboard, truncated to `columns`. */
export function formatDashboard(
  nodes: readonly NodeInfo[],
  samples: readonly Sample[],
  time: Date,
  columns: number,
): string[] {
  const chartWidth = Math.max(Math.min(windowSeconds, columns - labelWidth - 2 * valueWidth - 2), 1)
  const series = samples.slice(-chartWidth).map((sample) => summarize([sample]))
  const totals = summarize(samples)
  const period = `last ${Math.round(samples.reduce((sum, { seconds }) => sum + seconds, 0))} s`
  const row = (label: string, chart: string, now: string, overall: string): string =>
    `${label.padEnd(labelWidth)} ${chart.padStart(chartWidth)}${now.padStart(valueWidth)}${overall.padStart(valueWidth + 1)}`

  const terms = reachableStatuses(nodes).map(({ term }) => term)
  const term = findLeader(nodes)?.term ?? (terms.length === 0 ? 'unknown' : Math.max(...terms))
  const timestamp = `${time.toISOString().slice(0, 19).replace('T', ' ')} UTC`

  return [
    `quorate kv · ${health(nodes)} · term ${term} · ${timestamp}`,
    `${count(nodes.length, 'node')}: ${formatRoles(nodes)}`,
    formatSummary(nodes),
    '',
    ...fitTable(formatStatusTable(nodes), columns),
    '',
    row('', '', 'now', period),
    ...charts.map(([label, field, format]) => {
      const values = series.map((statistics) => statistics[field])
      return row(
        label,
        sparkline(values),
        formatOptional(values.at(-1), format),
        formatOptional(totals[field], format),
      )
    }),
    '',
    `In the ${period}: ${count(totals.operations, 'operation')}, ${count(totals.committed, 'entry', 'entries')} committed, ${count(totals.elections, 'election')}`,
  ].map((line) => line.slice(0, columns))
}

/** Returns one line about the latest sample. */
export function formatLogLine(nodes: readonly NodeInfo[], samples: readonly Sample[], time: Date): string {
  const { operationsPerSecond, committedPerSecond, p50, p99 } = summarize(samples.slice(-1))
  return [
    time.toISOString(),
    `${health(nodes)} · ${formatRoles(nodes)}`,
    formatSummary(nodes),
    `${formatOptional(operationsPerSecond, formatNumber)} ops/s`,
    `${formatOptional(committedPerSecond, formatNumber)} committed/s`,
    `p50 ${formatOptional(p50, formatDuration)}`,
    `p99 ${formatOptional(p99, formatDuration)}`,
  ].join('  ')
}

function formatRoles(nodes: readonly NodeInfo[]): string {
  const roles = reachableStatuses(nodes).map(({ role }) => (role === 'pre-candidate' ? 'candidate' : role))
  const counts = ['leader', 'follower', 'candidate'].map((name) =>
    count(roles.filter((role) => role === name).length, name),
  )
  return [...counts, `${nodes.length - roles.length} unreachable`].join(' · ')
}

/** Returns HEALTHY only if every node is reachable and all members follow the same leader. */
export function health(nodes: readonly NodeInfo[]): string {
  const statuses = reachableStatuses(nodes)
  if (statuses.length === 0) return 'UNREACHABLE'
  const leader = findLeader(nodes)
  if (leader === undefined) return isQuorumLost(nodes) ? 'NO QUORUM' : 'NO LEADER'
  const members = new Set([...leader.voters, ...leader.learners])
  // A node that was removed, or has not been added yet, is not expected to know the leader.
  const followers = statuses.filter(
    (node) => node.role === 'follower' && (node.leader === leader.name || !members.has(node.name)),
  )
  return followers.length === nodes.length - 1 ? 'HEALTHY' : 'DEGRADED'
}

/** Draws one bar per value, scaled to the maximum. Zero and `null` are blank. */
export function sparkline(values: readonly (number | null)[]): string {
  const max = Math.max(...values.map((value) => value ?? 0))
  const heights = values.map((value) => (value ? Math.max(1, Math.round((8 * value) / max)) : 0))
  return heights.map((height) => ' ▁▂▃▄▅▆▇█'[height]).join('')
}

/** Drops whole table columns that do not fit. A truncated PID would identify a different process. */
function fitTable(lines: string[], width: number): string[] {
  if (lines.every((line) => line.length <= width)) return lines
  const [header = ''] = lines
  const columnStarts = [...header.matchAll(/\S+/g)].map(({ index }) => index)
  const end = columnStarts.findLast((start) => start <= width)
  return lines.map((line) => line.slice(0, end).trimEnd())
}

function count(number: number, singular: string, plural = `${singular}s`): string {
  return `${number.toLocaleString('en')} ${number === 1 ? singular : plural}`
}

function formatOptional(value: number | null | undefined, format: Format): string {
  return typeof value === 'number' ? format(value) : '-'
}

function formatNumber(value: number): string {
  return String(value >= 100 ? Math.round(value) : Math.round(value * 10) / 10)
}

function formatDuration(ms: number): string {
  return ms >= 1000 ? `${formatNumber(ms / 1000)} s` : `${formatNumber(ms)} ms`
}
