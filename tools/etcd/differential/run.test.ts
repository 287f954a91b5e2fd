import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { temporaryDirectory } from '../../support/temporary.ts'
import { parseScript } from '../conformance/datadriven.ts'
import { handlers, recordedScripts } from '../conformance/recorded.ts'
import type { ReferenceResult } from './reference.ts'
import { record, runMany, runOne } from './run.ts'
import { render, type Script } from './script.ts'

let dir: string
beforeEach(() => void (dir = temporaryDirectory()))

/** Creates an oracle that returns quorate's own output, modified by `alter`. */
function fakeOracle(alter: (command: string, output: string) => string = (_, output) => output): {
  replay(script: Script): Promise<ReferenceResult>
} {
  return {
    replay(script) {
      const handler = handlers[script.folder]()
      const outputs = parseScript(render(script)).map((testCase) =>
        alter(testCase.command, handler(testCase)),
      )
      return Promise.resolve({ outputs, abort: null, coverage: null })
    },
  }
}

async function run(
  source: ReturnType<typeof fakeOracle>,
  keep: string | null = null,
): Promise<{ agree: boolean; printed: readonly string[] }> {
  const printed: string[] = []
  const agree = await runMany(source, { scripts: 20, seed: 3, keep }, (line) => printed.push(line))
  return { agree, printed }
}

it('prints a summary when all scripts agree', async () => {
  const { agree, printed } = await run(fakeOracle())
  expect(agree).toBe(true)
  expect(printed).toContainEqual(expect.stringMatching(/^ +20 {2}compared to the end$/))
  expect(printed.at(-1)).toMatch(/^differential: 20 scripts .* of seed 3, 0 divergences/)
})

it('shrinks the first five divergences and lists the rest', async () => {
  const divergentOracle = fakeOracle((command, output) => (command === 'raft-state' ? `${output}!` : output))
  const { agree, printed } = await run(divergentOracle)
  expect(agree).toBe(false)
  expect(
    printed.filter((line) => /^divergence in the script .* shrunk from \d+ commands to 1:$/.test(line)),
  ).toHaveLength(5)
  expect(
    printed.filter((line) => /^divergence in the script with seed \d+$/.test(line)).length,
  ).toBeGreaterThan(0)
  expect(printed).toContain('    raft-state')
})

it('does not count nondeterministic oracle output as a divergence', async () => {
  let calls = 0
  const { agree, printed } = await run(fakeOracle((_, output) => `${output}${calls++}`))
  expect(agree).toBe(true)
  expect(printed.join('\n')).toMatch(/20 {2}compared until etcd\/raft is nondeterministic/)
})

it('saves scripts in the datadriven format with --keep', async () => {
  await run(fakeOracle(), dir)
  const files = readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((file) =>
    file.endsWith('.txt'),
  )
  expect(files).toHaveLength(20)
  const text = readFileSync(join(dir, files[0]!), 'utf8')
  expect(text).toMatch(/^# Script seed 30000\d\d\.\n\n/)
  expect(parseScript(text).length).toBeGreaterThan(0)
})

it("records the oracle's output and keeps comments", async () => {
  await run(fakeOracle(), dir)
  await record(
    fakeOracle(() => 'INFO dropped\nnew'),
    dir,
    () => {},
  )
  const text = readFileSync(recordedScripts(dir)[0]!.path, 'utf8')
  expect(text).toMatch(/^# Script seed/)
  expect(new Set(parseScript(text).map(({ expected }) => expected))).toEqual(new Set(['new']))
})

it('prints a single script with its output', async () => {
  const printed: string[] = []
  expect(await runOne(fakeOracle(), 3_000_004, (line) => printed.push(line))).toBe(true)
  expect(printed[0]).toMatch(/^# \w+, script seed 3000004/)
  expect(printed.at(-1)).toMatch(/^Both agree on (\d+) of \1 commands\.$/)
})
