import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parseResults, renderChart } from './chart.ts'
import { updateResultsSection } from './docs.ts'

it('reproduces the published chart and table from the recorded run', () => {
  const results = parseResults(readFileSync('docs/images/peers.jsonl', 'utf8'))
  const page = readFileSync('docs/performance.md', 'utf8')
  expect(renderChart(results)).toBe(readFileSync('docs/images/peers.svg', 'utf8'))
  expect(updateResultsSection(page, results)).toBe(page)
})

it('rejects an empty or malformed recording', () => {
  expect(() => renderChart([])).toThrow('no three-node results')
  expect(() => parseResults('{"implementation":"paxos"}')).toThrow('line 1 has an unknown implementation')
  expect(() =>
    parseResults('\n{"implementation":"coaty","nodes":3,"inFlight":1,"entriesPerCpuSecond":null}'),
  ).toThrow('missing or non-positive number')
})
