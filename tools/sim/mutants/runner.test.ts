import { runInNewContext } from 'node:vm'
import { transformSync } from 'esbuild'
import { describe, expect, test } from 'vitest'
import { fullStackMutants, type Mutant } from './catalog.ts'
import type { Run } from './detections.ts'
import { runJobs } from './schedule.ts'
import { withSwitches } from './schemata.ts'
import { Search } from './search.ts'
import { SimulatorThread } from './thread.ts'
import type { Request } from './worker.ts'

describe('withSwitches', () => {
  const source = `const base = 10
function total(n: number) {
  const double = (x: number) => 2 * x
  return base + double(n)
}
total(3)`
  const mutant = (id: string, find: string, replace: string) => ({
    id,
    description: '',
    file: 'x.ts',
    find,
    replace,
  })

  test('runs only the active mutant, also in nested functions', () => {
    const mutants = [mutant('outer', 'base + ', ''), mutant('inner', '2 * x', 'x'), mutant('sign', '+', '-')]
    const { code } = transformSync(withSwitches(source, mutants), { loader: 'ts' })
    const results = [null, 'outer', 'inner', 'sign'].map((activeMutant): unknown =>
      runInNewContext(code, { activeMutant }),
    )
    expect(results).toEqual([16, 6, 13, 4])
  })

  test('rejects a mutant outside a function', () => {
    expect(() => withSwitches(source, [mutant('X', '10', '0')])).toThrow('not within a function body')
  })
})

describe('Search', () => {
  const mutant = fullStackMutants[0] as Mutant
  const recorded: Run = { seed: 70, settings: 80, machine: 'disk', faults: ['crash'] }
  const threadWith = (messageFor: (request: Request) => string | null) => ({
    simulate(request: Request) {
      const message = messageFor(request)
      return Promise.resolve({
        run: request.run,
        failure: message === null ? null : { invariant: 'X', message },
      })
    },
  })

  test('tries the recorded run, then its settings, then its fault kinds, then a plain seed', async () => {
    const search = new Search(mutant, recorded, 5)
    const runs: Run[] = []
    const thread = threadWith(({ run }) => {
      runs.push(run)
      return null
    })
    for (let i = 0; i < 5; i++) expect(await search.step(thread)).toBeNull()
    expect(runs).toEqual([
      recorded,
      { ...recorded, seed: 5 },
      { ...recorded, seed: 5, settings: 5 },
      { seed: 5, settings: 5 },
      { ...recorded, seed: 6 },
    ])
  })

  test('counts a failure only if the run passes without the mutant', async () => {
    const search = new Search(mutant, recorded, 5)
    const thread = threadWith((request) =>
      request.mutant !== null || request.run.seed === 70 ? 'failed' : null,
    )
    expect(await search.step(thread)).toBeNull()
    expect(search.simulatorFailures).toMatchObject([{ run: recorded }])
    expect(await search.step(thread)).toMatchObject({ run: { seed: 5 } })
  })

  test('rejects a mutant that fails because of an undefined name', async () => {
    const thread = threadWith((request) => (request.mutant === null ? null : 'foo is not defined'))
    await expect(new Search(mutant, recorded, 1).step(thread)).rejects.toThrow('uses an undefined name')
  })
})

test('runJobs gives unfinished jobs equal time until the limit', async () => {
  let now = 0
  const job = (stepMs: number, stepsNeeded: number, maxSteps = Infinity) => ({
    steps: 0,
    maxSteps,
    isFinished() {
      return this.steps === stepsNeeded
    },
    step() {
      this.steps++
      now += stepMs
      return Promise.resolve()
    },
  })
  const jobs = [job(10, Infinity), job(1, Infinity), job(1, 3), job(1, Infinity, 1)]
  await runJobs(jobs, [null], 104, () => now)
  expect(jobs.map(({ steps }) => steps)).toEqual([5, 50, 3, 1])
})

test('SimulatorThread abandons a run that is in an endless loop', async () => {
  const thread = new SimulatorThread(new URL('data:text/javascript,for(;;);'), 50)
  expect(
    await thread.simulate({ mutant: null, simulator: 'nodes', run: { seed: 1, settings: 1 } }),
  ).toBeNull()
})
