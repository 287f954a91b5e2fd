/**
 * A test runner for Stryker that keeps the tests of src/core in its process. A mutation is a branch in the instrumented source
 * that a global switches on, so to try one costs no more than the tests that reach it, until the first of them fails.
 */

import { join, relative, sep } from 'node:path'

import { loadCoreTests } from './core-tests.mjs'
import { computed, runWithin } from './time-limit.mjs'

/** @typedef {import('./core-tests.mjs').CoreTest} CoreTest */
/** @typedef {{ status: 'killed' | 'timeout', killedBy: [string], failureMessage: string, nrOfTests: number }} Noticed */
/** @typedef {Noticed | { status: 'survived', nrOfTests: number }} Outcome */

/** How many milliseconds of tests are run at once, under one limit. */
const batchMs = 250

/** Slower tests are left out, which lowers the score if it does anything: they would take as long as all others together. */
const slowMs = 100

class InProcessRunner {
  /** What Stryker's instrumented code looks at. @readonly @type {any} */
  #switch = {}
  /** @type {Map<string, CoreTest>} */
  #tests = new Map()
  /** What each takes without a mutation. @readonly @type {Map<string, number>} */
  #milliseconds = new Map()
  #isLoaded = false

  constructor() {
    Object.assign(globalThis, { __stryker__: this.#switch })
  }

  capabilities() {
    return { reloadEnvironment: true }
  }

  /** All tests without a mutation: which of them reach which mutations? */
  async dryRun() {
    await this.#load({ counts: true })
    const tests = []
    for (const test of this.#tests.values()) {
      this.#switch.currentTestId = test.id
      const failure = this.#measure(test)
      this.#switch.currentTestId = undefined
      if (failure === undefined && (this.#milliseconds.get(test.id) ?? 0) > slowMs) continue
      tests.push({
        id: test.id,
        name: test.name,
        fileName: join(process.cwd(), test.file),
        timeSpentMs: this.#milliseconds.get(test.id),
        ...(failure === undefined
          ? { status: 0 /* of success */ }
          : { status: 1 /* of failure */, failureMessage: failure }),
      })
    }
    this.#isLoaded = false
    return { status: 'complete', tests, mutantCoverage: this.#switch.mutantCoverage }
  }

  /** @param {any} options of which `testFilter` are the tests that reach the mutation */
  async mutantRun(options) {
    if (!this.#isLoaded) await this.#load({ counts: false })
    for (const id of options.testFilter) if (!this.#milliseconds.has(id)) this.#measure(this.#test(id))
    const outcome = this.#try(options)
    if (outcome.status === 'survived' || this.#passes(outcome.killedBy[0])) return outcome
    // What an earlier mutation left behind, in a module or in the table of a test, may be what failed.
    await this.#load({ counts: false })
    const again = this.#try(options)
    if (again.status === 'survived' || this.#passes(again.killedBy[0])) return again
    return { status: 'error', errorMessage: `${again.killedBy[0]} fails without a mutation` }
  }

  /** @param {{ counts: boolean }} options */
  async #load(options) {
    const tests = await loadCoreTests(process.cwd(), options)
    this.#tests = new Map(tests.map((test) => [test.id, test]))
    this.#isLoaded = true
  }

  /** @param {any} options @returns {Outcome} */
  #try({ testFilter, activeMutant, hitLimit, sandboxFileName }) {
    let nrOfTests = 0
    for (const { tests, milliseconds } of this.#batches(testFilter, sandboxFileName)) {
      nrOfTests += tests.length
      Object.assign(this.#switch, { activeMutant: activeMutant.id, hitLimit, hitCount: 0 })
      let current = tests[0]
      const failed = runWithin(1000 + 5 * milliseconds, () => {
        this.#switch.hitCount = 0
        return tests.find((test) => failureOf((current = test)) !== undefined)
      })
      const isEndless = failed === 'endless' || this.#switch.hitCount > hitLimit
      Object.assign(this.#switch, { activeMutant: undefined, hitLimit: undefined, hitCount: undefined })
      if (failed === undefined) continue
      const status = isEndless ? 'timeout' : 'killed'
      return { status, killedBy: [current.id], failureMessage: `by ${current.id}`, nrOfTests }
    }
    return { status: 'survived', nrOfTests }
  }

  /**
   * First the mirrored tests of src/core/raft/tick.ts, then others of test/core/raft, then all, the quick ones first.
   * @param {string[]} ids @param {string} sandboxFileName
   */
  #batches(ids, sandboxFileName) {
    const source = relative(process.cwd(), sandboxFileName).replaceAll(sep, '/')
    const mirror = source.replace(/^src\/core\//, 'test/core/').replace(/\.ts$/, '.test.ts')
    const folder = mirror.slice(0, mirror.lastIndexOf('/'))
    const ordered = ids
      .map((id) => {
        const { file } = this.#test(id)
        const distance = file === mirror ? 0 : file.slice(0, file.lastIndexOf('/')) === folder ? 1 : 2
        return { test: this.#test(id), distance, milliseconds: this.#milliseconds.get(id) ?? 0 }
      })
      .toSorted((a, b) => a.distance - b.distance || a.milliseconds - b.milliseconds)
    /** @type {{ tests: CoreTest[], milliseconds: number }[]} */
    const batches = []
    for (const { test, milliseconds } of ordered) {
      const last = batches.at(-1)
      if (last === undefined || last.milliseconds + milliseconds > batchMs)
        batches.push({ tests: [test], milliseconds })
      else {
        last.tests.push(test)
        last.milliseconds += milliseconds
      }
    }
    return batches
  }

  /** @param {CoreTest} test */
  #measure(test) {
    const start = computed()
    const failure = failureOf(test)
    this.#milliseconds.set(test.id, computed() - start)
    return failure
  }

  /** @param {string} id */
  #passes(id) {
    return failureOf(this.#test(id)) === undefined
  }

  /** @param {string} id @returns {CoreTest} */
  #test(id) {
    const test = this.#tests.get(id)
    if (test === undefined) throw new Error(`no such test: ${id}`)
    return test
  }
}

/** @param {CoreTest} test @returns {string | undefined} */
function failureOf(test) {
  try {
    test.run()
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

export const strykerPlugins = [
  { kind: 'TestRunner', name: 'in-process', factory: () => new InProcessRunner() },
]
