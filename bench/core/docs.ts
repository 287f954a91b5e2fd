/** Generates the table and the chart in docs/performance.md from a recorded run. */

import { readFileSync, writeFileSync } from 'node:fs'
import { parseResults, type RecordedResult, renderChart } from './chart.ts'

export function updateDocs(): void {
  const results = parseResults(readFileSync('docs/images/core.jsonl', 'utf8'))
  const page = 'docs/performance.md'
  writeFileSync('docs/images/core.svg', renderChart(results))
  writeFileSync(page, updateResultsSection(readFileSync(page, 'utf8'), results))
}

/** Returns `page` with the text between its `results` markers regenerated. */
export function updateResultsSection(page: string, results: readonly RecordedResult[]): string {
  const section = /(?<=<!-- results -->\n)[^]*(?=<!-- \/results -->)/
  if (!section.test(page)) throw new Error('Cannot update the page: the results markers are missing')
  return page.replace(section, () => renderTable(results.filter(({ nodes }) => nodes === 3)))
}

function renderTable(results: readonly RecordedResult[]): string {
  const [first] = results
  if (!first) throw new Error('Cannot render the table: no three-node results')
  const levels = [...new Set(results.map(({ inFlight }) => inFlight))]
  const versions = new Map(results.map(({ implementation, version }) => [implementation, version]))
  const rows = [
    ['Implementation', 'Version', ...levels.map((level) => `${level} in flight`)],
    ['---', '---', ...levels.map(() => '---:')],
  ]
  for (const [name, version] of versions)
    rows.push([
      name,
      version,
      ...results.filter(({ implementation }) => implementation === name).map(formatCell),
    ])
  const spreads = results.map(({ spreadPercent }) => spreadPercent)
  return `
${rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n')}

Recorded on ${first.date.slice(0, 10)} with ${first.machine}.
The spread between turns ranged from ±${Math.min(...spreads)}% to ±${Math.max(...spreads)}%.

`
}

function formatCell({ implementation, entriesPerCpuSecond, ratio }: RecordedResult): string {
  const thousands = Math.round(entriesPerCpuSecond / 1000).toLocaleString('en-US')
  return implementation === 'quorate' ? thousands : `${thousands} (${ratio.toFixed(1)}×)`
}
