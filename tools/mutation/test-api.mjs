/**
 * What the tests of src/core use of vitest, without vitest around it: `test` and `describe` only write down what there is to
 * run. `expect` is vitest's own.
 */

import { format } from 'node:util'

export { expect } from 'vitest'

/** @typedef {(...row: any[]) => unknown} Body */
/** @typedef {{ names: string[], before: Body[] }} Suite */
/** @typedef {{ name: string, run: () => void }} WrittenDown */

/** @type {Suite[]} */
let suites = []
/** @type {WrittenDown[]} */
let written = []

/** What a file writes down while it is loaded. @param {() => Promise<unknown>} load @returns {Promise<WrittenDown[]>} */
export async function writeDown(load) {
  suites = [{ names: [], before: [] }]
  written = []
  await load()
  return written
}

/** @param {string} name @param {Body} body @param {readonly unknown[]} row */
function addTest(name, body, row = []) {
  const { names } = inner()
  const around = [...suites]
  const run = () => {
    for (const { before } of around) for (const hook of before) finish(hook())
    finish(body(...row))
  }
  written.push({ name: [...names, name].join(' > '), run })
}

/** @param {string} name @param {Body} body @param {readonly unknown[]} row */
function addSuite(name, body, row = []) {
  suites.push({ names: [...inner().names, name], before: [] })
  finish(body(...row))
  suites.pop()
}

export const test = Object.assign(addTest, { each: eachOf(addTest) })
export const describe = Object.assign(addSuite, { each: eachOf(addSuite) })

/** @param {Body} hook */
export function beforeEach(hook) {
  inner().before.push(hook)
}

/** @param {typeof addTest} add */
function eachOf(add) {
  return (/** @type {readonly unknown[]} */ table) =>
    (/** @type {string} */ name, /** @type {Body} */ body) => {
      for (const item of table) {
        const row = Array.isArray(item) ? item : [item]
        add(nameOf(name, row), body, row)
      }
    }
}

/** @param {string} name @param {readonly any[]} row */
function nameOf(name, row) {
  const places = name.match(/%[sdifjoOc]/g)?.length ?? 0
  return format(name, ...row.slice(0, places)).replaceAll(/\$(\w+)/g, (whole, key) => row[0]?.[key] ?? whole)
}

function inner() {
  return /** @type {Suite} */ (suites.at(-1))
}

/** Who does not wait for a test must know that there is nothing to wait for. @param {unknown} result */
function finish(result) {
  if (result instanceof Promise) throw new TypeError('tests of src/core are synchronous')
}
