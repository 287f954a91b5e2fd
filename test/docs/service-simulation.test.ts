/** A sample of service-simulation.slow.ts, and the report of a failure. */

import { expect, test } from 'vitest'
import { useProject } from './project.ts'
import { expectFailure, expectPass, runVariant } from './service-simulation.ts'
import { correct, mistakes } from './service-variants.ts'

const project = useProject()

test.each(['does not await the write', 'applies entries twice', 'merges a snapshot into its state'])(
  'the property test fails for a service that %s',
  (title) => {
    expectFailure(project, mistakes[title]!)
  },
)

test('the property test passes for a service with a new command and a timer', () => {
  const edits = [
    ...correct['has a new command that returns a part of its state']!,
    ...correct['waits with the setTimeout of node:timers/promises']!,
  ]
  expectPass(project, edits, { RUNS: '5' })
})

test('a failure has few steps and a symptom, and its seed repeats it', () => {
  const edits = mistakes['takes the value before the read is confirmed']!
  const { stdout } = runVariant(project, edits)
  const [report, SEED = '', RUNS = ''] = /SEED=(\d+) RUNS=(\d+)[^]*?Symptom: .*/.exec(stdout)!

  expect(report.match(/^ +\d+\. /gm)!.length).toBeLessThan(6)
  expect(report).toMatch(/which was overwritten before the request began\. Expected ('|undefined)/)
  expect(runVariant(project, edits, { SEED, RUNS }).stdout).toContain(report)
})
