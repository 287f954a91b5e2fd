import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parseResults, renderChart } from './chart.ts'
import { updateResultsSection } from './docs.ts'

it('reproduces the published chart and table from the recorded run', () => {
  const results = parseResults(readFileSync('docs/images/core.jsonl', 'utf8'))
  const page = readFileSync('docs/performance.md', 'utf8')
  expect(renderChart(results)).toBe(readFileSync('docs/images/core.svg', 'utf8'))
  expect(updateResultsSection(page, results)).toBe(page)
})
