import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { bundle, root } from '../support/bundle.ts'
import { addTotals, emptyTotals, runSeed, minSeedsForCoverage, missingCoverage } from './batch.ts'
import { reportLines } from './report.ts'
import { readLink } from './run-link.ts'

const run = async (...args: string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, ['--import', 'tsx', 'tools/sim/main.ts', ...args])).stdout

/**
 * Bundles `failing-seed.ts` with a replacement in one of the simulators' own files, which makes runs fail.
 */
async function bundleFailing(outfile: string, file: string, find: string, replace: string): Promise<void> {
  const path = join(root, 'tools/sim', file)
  const source = readFileSync(path, 'utf8')
  expect(source).toContain(find)
  await bundle('tools/sim/failing-seed.ts', outfile, new Map([[path, source.replace(find, replace)]]))
}

test('exits with 2 and runs nothing for an invalid seed', async () => {
  const stderr = expect.stringContaining("argument '1.5' is invalid") as string
  await expect(run('--seed', '1.5')).rejects.toMatchObject({ code: 2, stdout: '', stderr })
})

test.each([
  { simulator: 'nodes', flags: ['--machine', 'disk'], machine: 'disk' },
  { simulator: 'raw-node', flags: ['--raw-node', '--twice'], machine: undefined },
] as const)(
  'reports the same $simulator totals with two workers as in one process, with $flags',
  async ({ simulator, flags, machine }) => {
    const sequential = emptyTotals(simulator)
    for (const seed of [1, 2])
      await runSeed(sequential, seed, { simulator, machine, seconds: 1, twice: false })
    const text = await run('--seeds', '2', '--seconds', '1', '--workers', '2', '--json', ...flags)
    const { seconds, ...parallel } = JSON.parse(text.split('\n', 1)[0] ?? '') as Record<string, unknown>
    expect(seconds).toBeGreaterThan(0)
    expect(parallel).toEqual({ simulator, ...sequential })
    expect(parallel).toMatchObject({ seeds: 2, failures: [] })
  },
)

test('runs the selected state machine', async () => {
  const resumed = async (machine: 'disk' | 'async'): Promise<number | undefined> => {
    const totals = emptyTotals('nodes')
    await runSeed(totals, 1, { simulator: 'nodes', machine, seconds: 1, twice: false })
    return totals.coverage['database resumed']
  }
  expect(await resumed('disk')).toBeGreaterThan(0)
  expect(await resumed('async')).toBe(0)
})

test('the summary counts the runs that have used each exemption', async () => {
  const totals = emptyTotals('nodes')
  for (let seed = 1; Math.max(...Object.values(totals.exemptions)) < 2 && seed < 20; seed++) {
    const one = emptyTotals('nodes')
    await runSeed(one, seed, { simulator: 'nodes', seconds: 1, twice: false })
    addTotals(totals, one)
  }
  const [, section] = reportLines('nodes', totals, 1).join('\n').split('runs with an exemption from a check')
  expect(section).toMatch(/ 2$/m)
  expect(section).toMatch(/ 0$/m)
})

test('lists the fault kinds and coverage points that a batch missed', () => {
  const totals = emptyTotals('raw-node')
  expect(missingCoverage(totals)).toContain('fault: drop')
  expect(missingCoverage(totals)).toContain('conflict of three or more entries truncated')

  for (const table of [totals.faults, totals.coverage]) for (const name of Object.keys(table)) table[name] = 1
  expect(missingCoverage(totals)).toEqual([])
  expect(minSeedsForCoverage).toBe(1000)
})

test('reports a failing full-stack seed with its shrunk run and its log', async ({ onTestFinished }) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-failing-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'failing.mjs')
  // The first command fails, so the runs of the shrinker are short.
  await bundleFailing(
    file,
    'node/counters.ts',
    'counters.add(command as Addition, context)',
    "JSON.parse('{')",
  )
  const { stdout } = await promisify(execFile)(process.execPath, [file, folder, 'nodes', '1'])
  expect(stdout).toMatch(
    /^✗ seed (\d+): UnexpectedError after [^]*\n {2}reproduce: npm run sim -- --seed \1 --seconds 1\n/,
  )
  expect(stdout).toContain('shrunk to 1 voters, 1 clients')
  expect(readFileSync(/log: (\S+)$/m.exec(stdout)?.[1] ?? '', 'utf8')).toContain('node 1 has started')
})

describe('the report of a failing RawNode seed', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-failing-'))
  let output = ''

  beforeAll(async () => {
    const file = join(folder, 'failing.mjs')
    // A sync makes nothing durable.
    await bundleFailing(file, 'core/env/disk.ts', 'if (!this.#hasHole)', 'if (false)')
    output = (await promisify(execFile)(process.execPath, [file, folder, 'raw-node', '2'])).stdout
  })
  afterAll(() => {
    rmSync(folder, { recursive: true })
  })

  test('names the invariant and the command that reproduces it', () => {
    expect(output).toMatch(/^✗ seed \d+: PersistBeforeSend after \d+\.\d s: node \d sent .+$/m)
    const seed = /seed (\d+)/.exec(output)?.[1]
    expect(output).toContain(`  reproduce: npm run sim -- --seed ${seed} --seconds 2 --raw-node\n`)
  })

  test('links to the shrunk run in the visualizer', async () => {
    const [, hash = ''] =
      /replay: npm run visualizer, then http:\/\/127\.0\.0\.1:7117\/#(\S+)/.exec(output) ?? []
    const { recording, at } = await readLink(hash)
    expect(at).toBeNull()
    expect(recording).toMatchObject({ checkRecovery: true, script: [] })
    expect(recording.config.voters).toBe(Number(/to (\d) voters/.exec(output)?.[1]))
    expect(hash.length).toBeLessThan(20_000)
  })

  test('writes a trace of the shrunk run that ends at the violation', () => {
    const path = /trace: (.+)$/m.exec(output)?.[1] ?? ''
    const lines = readFileSync(path, 'utf8').trimEnd().split('\n')
    const events = lines.map((line) => JSON.parse(line) as { at: number; type: string })
    expect(events.length).toBeGreaterThan(3)
    expect(events.map(({ at }) => at)).toEqual(events.map(({ at }) => at).sort((a, b) => a - b))
    expect(events.at(-1)).toMatchObject({ message: { type: expect.stringMatching(/^MsgVote/) as string } })
    expect(output).toMatch(/shrunk in \d+ runs to [1-7] voters, \d clients, \d+ faults, \d+ steps/)
  })
})
