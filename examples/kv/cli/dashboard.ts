/** Renders the output of `watch`. */

import {
  findLeader,
  formatStatusTable,
  formatSummary,
  type NodeInfo,
  reachableStatuses,
} from './cluster-status.ts'
import { maxSamples, type Sample } from './sampler.ts'

// With these widths, a chart of 60 samples fills 80 columns.
const labelWidth = 11
const valueWidth = 7

const charts: readonly [label: string, field: keyof Sample, format: (value: number) => string][] = [
  ['ops/s', 'operationsPerSecond', formatNumber],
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
  columns: number,
): string[] {
  const chartWidth = Math.max(Math.min(maxSamples, columns - labelWidth - valueWidth - 2), 10)
  const visible = samples.slice(-chartWidth)
  const row = (label: string, chart: string, value: string): string =>
    `${label.padEnd(labelWidth)} ${chart.padStart(chartWidth)} ${value.padStart(valueWidth)}`
  return [
    `quorate kv  ${formatHealth(nodes)}`,
    formatSummary(nodes),
    '',
    ...fitTable(formatStatusTable(nodes), columns),
    '',
    row(`last ${visible.length} s`, '', 'now'),
    ...charts.map(([label, field, format]) => {
      const values = visible.map((sample) => sample[field])
      return row(label, sparkline(values), formatOptional(values.at(-1), format))
    }),
  ].map((line) => line.slice(0, columns))
}

export function formatLogLine(nodes: readonly NodeInfo[], sample: Sample | undefined, time: Date): string {
  return [
    time.toISOString(),
    formatHealth(nodes),
    formatSummary(nodes),
    `${formatOptional(sample?.operationsPerSecond, formatNumber)} ops/s`,
    `p50 ${formatOptional(sample?.p50, formatDuration)}`,
    `p99 ${formatOptional(sample?.p99, formatDuration)}`,
  ].join('  ')
}

export function formatHealth(nodes: readonly NodeInfo[]): string {
  const roles = reachableStatuses(nodes).map(({ role }) => (role === 'pre-candidate' ? 'candidate' : role))
  const counts = ['leader', 'follower', 'candidate'].map((name) => {
    const count = roles.filter((role) => role === name).length
    return `${count} ${name}${count === 1 ? '' : 's'}`
  })
  return [health(nodes), ...counts, `${nodes.length - roles.length} unreachable`].join(' · ')
}

/** Returns HEALTHY only if every node is reachable and all members follow the same leader. */
function health(nodes: readonly NodeInfo[]): string {
  const statuses = reachableStatuses(nodes)
  const leader = findLeader(nodes)
  const voters = (leader ?? statuses.toSorted((a, b) => b.applied - a.applied)[0])?.voters ?? []
  if (statuses.filter(({ name }) => voters.includes(name)).length <= voters.length / 2) return 'NO QUORUM'
  if (leader === undefined) return 'NO LEADER'
  const members = new Set([...voters, ...leader.learners])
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

function formatOptional(value: number | null | undefined, format: (value: number) => string): string {
  return typeof value === 'number' ? format(value) : '-'
}

function formatNumber(value: number): string {
  return String(value >= 100 ? Math.round(value) : Math.round(value * 10) / 10)
}

function formatDuration(ms: number): string {
  return ms >= 1000 ? `${formatNumber(ms / 1000)} s` : `${formatNumber(ms)} ms`
}
