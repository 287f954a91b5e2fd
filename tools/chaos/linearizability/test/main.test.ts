import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { bundle } from '../../../support/bundle.ts'
import { runExample } from '../../../support/processes.ts'
import { formatHistory } from '../index.ts'
import { generate } from './generate.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-history-'))
const main = join(folder, 'linearizability.mjs')

beforeAll(() => bundle('tools/chaos/linearizability/main.ts', main))
afterAll(() => rmSync(folder, { recursive: true }))

test.concurrent('exits with 1 for a violation and prints the report shown in the README', async () => {
  const { code, out, error } = await runExample(main, 'tools/chaos/linearizability/stale-read.ndjson')
  expect({ code, error }).toEqual({ code: 1, error: '' })
  expect(readFileSync('tools/chaos/linearizability/README.md', 'utf8')).toContain(
    `\`\`\`text\n${out}\`\`\`\n`,
  )
})

const contended = formatHistory(generate({ keys: 1, clients: 12, operations: 200, values: 4 }))

test.concurrent.for([
  ['a linearizable history', contended, ['--json'], 0, '{"verdict":"linearizable",'],
  ['an exhausted budget', contended, ['--budget', '10'], 2, 'The search budget ran out for "register-0"'],
  ['a malformed history', '\n{', [], 2, 'error: line 2: '],
  ['an empty history', '\n', [], 2, 'error: no operations in '],
] as const)('reports %s', async ([name, text, options, exitCode, message]) => {
  const path = join(folder, name)
  writeFileSync(path, text)
  const { code, out, error } = await runExample(main, path, ...options)
  expect([code, out + error]).toEqual([exitCode, expect.stringContaining(message)])
})
