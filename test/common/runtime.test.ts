/** These tests only imitate an unfit runtime. `npm run check:package -- --all` runs real ones. */

import { expect, test } from 'vitest'
import { TestProcess } from '../../tools/support/processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { bundleProgram } from '../support/bundle.ts'

const program = bundleProgram(new URL('../package/project/unfit-runtime.mjs', import.meta.url))
const command = bundleProgram(new URL('../../src/cli/main.ts', import.meta.url))

test.each([
  {
    problem: 'lacks Map.prototype.getOrInsert',
    defect: `for (const { prototype } of [Map, WeakMap]) {
      delete prototype.getOrInsert
      delete prototype.getOrInsertComputed
    }`,
  },
  {
    problem: 'changes property names',
    defect: String.raw`const { parse } = JSON; JSON.parse = (text) => parse(text.replace('"\\n":', '"\\\\":'))`,
  },
  { problem: 'does not verify certificates', defect: "globalThis.Bun = { version: '1.3.14' }" },
])('everything but RawNode refuses a runtime that $problem', async ({ problem, defect }) => {
  const preload = ['--import', `data:text/javascript,${encodeURIComponent(defect)}`]
  const run = (...args: string[]) =>
    new TestProcess([...preload, ...args], { cwd: temporaryDirectory() }).result()
  const message = expect.stringMatching(`requires Node.js 26.12.1 or later, .*${problem}`) as string

  expect(await run(program)).toEqual({ code: 0, out: message, error: '' })
  expect(await run(command, 'inspect', '.')).toEqual({ code: 2, out: '', error: message })
})
