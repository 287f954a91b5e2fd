import { test } from 'vitest'
import { useProject } from './project.ts'
import { expectFailure, expectPass } from './service-simulation.ts'
import { correct, mistakes, undetected } from './service-variants.ts'

const project = useProject()

test.for(Object.entries(mistakes))('the property test fails for a service that %s', ([, edits]) => {
  expectFailure(project, edits)
})

test.for(Object.entries({ ...correct, ...undetected }))(
  'the property test passes for a service that %s',
  ([, edits]) => {
    expectPass(project, edits)
  },
)

test.each(['1', '2', '3', '4'])('the unchanged example passes 500 scenarios with seed %s', (SEED) => {
  expectPass(project, [], { SEED, RUNS: '500' })
})
