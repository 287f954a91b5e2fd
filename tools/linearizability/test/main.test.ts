import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { formatHistory, type Operation, type Verdict } from '../index.ts'
import { afterAll, beforeAll, expect, test } from 'vitest'

import { runExample } from '../../../test/support/child.ts'
import { bundle } from '../../mutants/inject.ts'
import { generate } from './generate.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-history-'))
const main = join(folder, 'linearizability.mjs')

beforeAll(() => bundle(null, main, 'tools/linearizability/main.ts'))
afterAll(() => rmSync(folder, { recursive: true }))

function check(name: string, text: string, ...options: readonly string[]) {
  const path = join(folder, name)
  writeFileSync(path, text)
  return runExample(main, path, ...options)
}

const stale = readFileSync('tools/linearizability/stale-read.ndjson', 'utf8')

test.concurrent('exits with 0 for a linearizable history', async () => {
  expect(await runExample(main, 'tools/linearizability/linearizable.ndjson')).toEqual({
    code: 0,
    out: 'linearizable: 7 operations on 2 keys, 2 placements tried\n',
    error: '',
  })
})

test.concurrent('exits with 1 for a violation and prints the report shown in the README', async () => {
  const { code, out, error } = await runExample(main, 'tools/linearizability/stale-read.ndjson')
  expect({ code, error }).toEqual({ code: 1, error: '' })
  expect(readFileSync('tools/linearizability/README.md', 'utf8')).toContain(`\`\`\`text\n${out}\`\`\`\n`)
})

test.concurrent('--json prints the verdict as JSON', async () => {
  const { code, out } = await check('json.ndjson', stale, '--json')
  const { verdict, violations } = JSON.parse(out) as Verdict
  expect({ code, verdict }).toEqual({ code: 1, verdict: 'violated' })
  expect(violations[0]?.violating).toMatchObject({ client: 1, kind: 'read', output: 'red' })
})

test.concurrent('exits with 2 when the budget runs out', async () => {
  const contended = formatHistory(generate({ keys: 1, clients: 12, operations: 200, values: 4 }))
  const { code, out } = await check('contended.ndjson', contended, '--budget', '10')
  expect(code).toBe(2)
  expect(out).toContain('The search budget ran out for "register-0". Try a larger --budget.')
  expect(out).toContain('unknown: 200 operations on 1 keys, 10 placements tried')
})

const valid = { client: 1, key: 'x', kind: 'write', input: 1, invoked: 0, returned: 5 }
test.concurrent.for([
  [
    'overlapping operations of one client',
    { ...valid, invoked: 3 },
    /line 2: client 1 .* invoked an operation at 3, .*line 1/,
  ],
  [
    'an unknown kind',
    { ...valid, client: 2, kind: 'incr' },
    /line 2: expected `kind` .* got "incr" \(string\)/,
  ],
] as const)('exits with 2 and prints the line number for %s', async ([name, second, message]) => {
  const text = formatHistory([valid, second] as unknown as Operation[])
  const { code, out, error } = await check(`${name}.ndjson`, text)
  expect({ code, out }).toEqual({ code: 2, out: '' })
  expect(error).toMatch(message)
  expect(error.trim().split('\n')).toHaveLength(1)
})

test.concurrent.for([
  ['no file', [], /expected one file, got 0/],
  ['two files', ['a', 'b'], /expected one file, got 2/],
  ['an unknown option', ['--strict', 'a'], /Unknown option '--strict'/],
  ['a missing file', ['not/there.ndjson'], /no such file.*not.there\.ndjson/],
  [
    'a malformed budget',
    ['tools/linearizability/linearizable.ndjson', '--budget', '1e3'],
    /integer >= 0, got "1e3"/,
  ],
] as const)('exits with 2 for %s', async ([, args, message]) => {
  const { code, out, error } = await runExample(main, ...args)
  expect({ code, out }).toEqual({ code: 2, out: '' })
  expect(error).toMatch(message)
})

test.concurrent('exits with 2 for an empty history', async () => {
  const { code, out, error } = await check('empty.ndjson', '\n')
  expect({ code, out }).toEqual({ code: 2, out: '' })
  expect(error).toMatch(/^error: no operations in .*empty\.ndjson$/m)
})

test.concurrent('--help prints the usage and exits with 0', async () => {
  const { code, out } = await runExample(main, '--help')
  expect(code).toBe(0)
  expect(out).toMatch(/^Usage: npx tsx tools\/linearizability\/main.ts FILE/)
})
