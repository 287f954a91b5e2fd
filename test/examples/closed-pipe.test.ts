/** Whoever reads the demo's output may stop before its end. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'

import { expect, test } from 'vitest'

import { bundle } from '../../tools/mutants/plant.ts'
import { temporaryDirectory } from '../support/temporary.ts'

test('a reader that stops early is no error', async () => {
  const main = join(temporaryDirectory(), 'scenarios.mjs')
  await bundle(null, main, 'examples/scenarios/main.ts')
  const args = [main, 'partition', '--json']
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  // Before it has even begun to write: so the first line already finds nobody there.
  child.stdout.destroy()
  let error = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (error += text))
  const [code] = (await once(child, 'close')) as [number | null]
  expect(error).toBe('')
  expect(code).toBe(0)
})
