/** Prints benchmark results and checks them against targets. */

import { cpus, totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'

/** Table cells by column heading. */
export type Row = Readonly<Record<string, string | number>>

export interface Benchmark<Result> {
  readonly run: (report: (result: Result) => void) => Promise<void>
  readonly rows: (result: Result) => readonly Row[]
  readonly targets?: (result: Result) => readonly Target[]
}

/**
 * A bound on a count, or on a ratio measured within one run. Absolute rates depend on the machine and have
 * none.
 */
export interface Target {
  readonly name: string
  readonly value: number
  readonly bound: string
  readonly met: boolean
}

export function atLeast(name: string, value: number, min: number): Target {
  return { name, value, bound: `>= ${formatNumber(min)}`, met: value >= min }
}

export function atMost(name: string, value: number, max: number): Target {
  return { name, value, bound: `<= ${formatNumber(max)}`, met: value <= max }
}

export function targetRow({ name, value, bound, met }: Target): Row {
  return { metric: name, value, target: bound, status: met ? 'met' : 'MISSED' }
}

/** Formats the rows as one Markdown table per distinct set of columns. */
export function formatTables(rows: readonly Row[]): string {
  const tables = new Map<string, Row[]>()
  for (const row of rows) {
    const key = Object.keys(row).join()
    tables.set(key, [...(tables.get(key) ?? []), row])
  }
  return Array.from(tables.values(), (table) => `\n${formatTable(table)}`).join('\n')
}

function formatTable(rows: readonly Row[]): string {
  const columns = Object.keys(rows[0] ?? {}).map((heading) => {
    const values = rows.map((row) => row[heading] ?? '')
    const isNumeric = values.some((value) => typeof value === 'number')
    const cells = [
      heading,
      ...values.map((value) => (typeof value === 'number' ? formatNumber(value) : value)),
    ]
    const width = Math.max(3, ...cells.map(({ length }) => length))
    return cells
      .map((cell) => (isNumeric ? cell.padStart(width) : cell.padEnd(width)))
      .toSpliced(1, 0, (isNumeric ? ':' : '').padStart(width, '-'))
  })
  return (columns[0] ?? [])
    .map((_, line) => `| ${columns.map((cells) => cells[line]).join(' | ')} |`)
    .join('\n')
}

/** Formats a result as one line of JSON, adding the machine and the date. */
export function formatJson(result: object): string {
  return JSON.stringify({ ...result, machine: describeMachine(), date: new Date().toISOString() })
}

/** Prints progress to stderr, so that stdout contains only results. */
export function logProgress(line: string): void {
  console.error(`  ${line.trim()}`)
}

export function describeMachine(): string {
  const cores = cpus()
  const memory = Math.round(totalmem() / 1024 ** 3)
  const heap = Math.round(getHeapStatistics().heap_size_limit / 1024 ** 2)
  const runtime = `Node ${process.version} with a heap limit of ${heap} MiB`
  return `${runtime}, ${cores.length} x ${cores[0]?.model ?? 'unknown CPU'}, ${memory} GiB`
}

function formatNumber(value: number): string {
  return value.toLocaleString('en-US', { maximumFractionDigits: 2 })
}
