/**
 * The tests of src/core, loaded into this process once and then run one by one, in any order, as often as wanted. They share
 * their modules, as in `npm test`.
 */

import { readdirSync, rmSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join, sep } from 'node:path'
import { pathToFileURL } from 'node:url'

import { build } from 'esbuild'
import fc from 'fast-check'

import { writeDown } from './test-api.mjs'

/** What is about src/core. */
const chosen =
  /^test\/(paper|museum|features|unit(\/(confchange|log|quorum|raft|tracker))?)\/[^/]+\.test\.ts$/

/**
 * Random runs that take longer than all other tests together, and find everything some day and nothing twice; and what waits for garbage
 * to be collected.
 */
const leftOut = new Set([
  'test/core/log/written.test.ts',
  'test/core/log/log-model.test.ts',
  'test/core/paper/figure-3-properties.test.ts',
  'test/core/paper/thesis-3.9-timing.test.ts',
])

/** @typedef {{ id: string, name: string, file: string, run: () => void }} CoreTest `file` is relative to the root */

let loads = 0

/**
 * Bundles the tests, since Node takes them as JavaScript only, and imports them: new modules at each call. Unless it counts
 * what they reach, the instrumented source is freed of its counting, which takes as long as the tests.
 * @param {string} root @param {{ counts: boolean }} options @returns {Promise<CoreTest[]>}
 */
export async function loadCoreTests(root, { counts }) {
  // Whatever is random must be the same for each mutation.
  fc.configureGlobal({ seed: 1 })
  const files = testFiles(root)
  const bundles = join(root, `.tests-${process.pid}-${++loads}`)
  await bundle(root, files, bundles, counts)
  try {
    const tests = []
    for (const file of files) {
      const compiled = pathToFileURL(join(bundles, file.replace(/\.ts$/, '.js')))
      for (const test of await writeDown(() => import(compiled.href))) tests.push({ ...test, file })
    }
    return withIds(tests)
  } finally {
    rmSync(bundles, { recursive: true, force: true })
  }
}

/** @param {string} root @returns {string[]} */
function testFiles(root) {
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .map((file) => `test/${file.replaceAll(sep, '/')}`)
    .filter((file) => chosen.test(file) && !leftOut.has(file))
    .toSorted((a, b) => (a < b ? -1 : 1))
}

/** @param {string} root @param {string[]} files @param {string} bundles @param {boolean} counts */
async function bundle(root, files, bundles, counts) {
  await build({
    absWorkingDir: root,
    entryPoints: files,
    outdir: bundles,
    outbase: root,
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    logLevel: 'error',
    plugins: [ownTestApi, ...(counts ? [] : [withoutCounting])],
  })
}

/** @type {import('esbuild').Plugin} */
const ownTestApi = {
  name: 'own-test-api',
  setup: (esbuild) => {
    const path = new URL('test-api.mjs', import.meta.url).href
    esbuild.onResolve({ filter: /^vitest$/ }, () => ({ path, external: true }))
  },
}

/** @type {import('esbuild').Plugin} */
const withoutCounting = {
  name: 'without-counting',
  setup: (esbuild) => {
    esbuild.onLoad({ filter: /[\\/]src[\\/]core[\\/].*\.ts$/ }, async ({ path }) => {
      const source = await readFile(path, 'utf8')
      return { contents: source.replaceAll(/(?<!function )stryCov_\w+\(/g, 'void ('), loader: 'ts' }
    })
  },
}

/**
 * By name, so that a test is the same one when others have come before it. Rows of a table may share a name.
 * @param {Omit<CoreTest, 'id'>[]} tests @returns {CoreTest[]}
 */
function withIds(tests) {
  /** @type {Map<string, number>} */
  const seen = new Map()
  return tests.map((test) => {
    const id = `${test.file}#${test.name}`
    const count = (seen.get(id) ?? 0) + 1
    seen.set(id, count)
    return count === 1
      ? { ...test, id }
      : { ...test, id: `${id} (${count})`, name: `${test.name} (${count})` }
  })
}
