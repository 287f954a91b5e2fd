import type { Totals } from './batch.ts'

/** Formats the summary of a batch that took `seconds` of wall-clock time. */
export function reportLines(simulator: string, totals: Totals, seconds: number): string[] {
  const simulated = totals.simulatedMs / 1000
  return [
    `${simulator}: ${formatInteger(totals.seeds)} seeds, ${formatDuration(simulated)} of simulated time in ${formatDuration(seconds)}`,
    '',
    row('speed, as a multiple of real time', simulated / seconds),
    row(
      'steps',
      totals.steps,
      `${formatRate(totals.steps / simulated)} per simulated second, ${formatInteger(totals.steps / seconds)} per second`,
    ),
    row(
      'client operations',
      totals.operations,
      `${formatRate(totals.operations / simulated)} per simulated second`,
    ),
    row('elections won', totals.elections),
    row('entries committed', totals.commits),
    ...Object.entries(totals.shares).map(([name, { runs, of }]) =>
      row(`runs ${name}`, runs, `${formatInteger((100 * runs) / of)} % of ${formatInteger(of)}`),
    ),
    '',
    'faults',
    ...counts(totals.faults),
    '',
    'coverage',
    ...counts(totals.coverage),
    '',
    'runs with an exemption from a check',
    ...counts(totals.exemptions),
    '',
  ]
}

function counts(table: Readonly<Record<string, number>>): string[] {
  return Object.entries(table)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, count]) => row(name, count))
}

function row(name: string, value: number, more = ''): string {
  return `  ${name.padEnd(58)} ${formatInteger(value).padStart(12)}${more === '' ? '' : `  (${more})`}`
}

function formatInteger(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}

function formatRate(value: number): string {
  return value.toFixed(1)
}

function formatDuration(seconds: number): string {
  if (seconds < 120) return `${seconds.toFixed(1)} s`
  if (seconds < 7200) return `${(seconds / 60).toFixed(1)} min`
  return `${(seconds / 3600).toFixed(1)} h`
}
