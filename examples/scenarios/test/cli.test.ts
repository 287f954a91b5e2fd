import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

import { afterAll, beforeAll, expect, test } from 'vitest'

import { runCli } from '../cli.ts'
import { waitUntil } from '../expect.ts'
import { runScenario, type Scenario } from '../scenario.ts'
import { scenarios } from '../scenarios/index.ts'
import { textOutput } from '../output/text.ts'
import { bundle } from '../../../tools/mutants/inject.ts'
import { runExample } from '../../../test/support/child.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-scenarios-'))
const main = join(folder, 'scenarios.mjs')

beforeAll(() => bundle(null, main, 'examples/scenarios/main.ts'))
afterAll(() => {
  rmSync(folder, { recursive: true })
})

/** Runs the program in this process. */
function run(args: readonly string[], available: readonly [Scenario, ...Scenario[]] = scenarios) {
  const out: string[] = []
  const error: string[] = []
  const code = runCli(args, available, {
    out: (line) => void out.push(line),
    error: (line) => void error.push(line),
    colorize: (_style, text) => text,
  })
  return { code, out, error }
}

const text = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('')

interface Line {
  readonly type: string
  readonly [field: string]: unknown
}

/** Runs the demo with `--json` and parses the output. */
const runJson = (...args: readonly string[]): readonly Line[] =>
  run([...args, '--json']).out.map((line) => JSON.parse(line) as Line)

test.each(scenarios)('$name produces the same output for the same seed', ({ name }) => {
  const args = [name, '--seed', '7']
  const { code, out } = run(args)
  expect(code).toBe(0)
  expect(out.at(-1)).toMatch(new RegExp(`^✔ ${name}: passed, \\d+ checks in \\d+ ticks$`))
  expect(run(args)).toEqual({ code, out, error: [] })
})

test('exits quietly when stdout is closed', async () => {
  const child = spawn(process.execPath, [main, 'partition', '--json'], { stdio: ['ignore', 'pipe', 'pipe'] })
  child.stdout.destroy()
  let stderr = ''
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => (stderr += chunk))
  const [code] = (await once(child, 'close')) as [number | null]
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
})

test.concurrent.for(['--json', '--verbose'])(
  'prints identical %s output in a child process',
  async (flag) => {
    const args = ['drop-leader', flag, '--nodes', '5', '--seed', '7']
    expect(await runExample(main, ...args)).toEqual({ code: 0, out: text(run(args).out), error: '' })
  },
)

test('produces different output for a different seed', () => {
  expect(run(['basic', '--seed', '1']).out).not.toEqual(run(['basic', '--seed', '2']).out)
})

test.each(scenarios)('$name passes at every allowed cluster size', (scenario) => {
  for (const nodes of scenario.nodes.allowed) {
    for (let seed = 0; seed < 4; seed++) {
      const lines: string[] = []
      const output = textOutput(
        (line) => void lines.push(line),
        (_style, plain) => plain,
      )
      expect(runScenario(scenario, nodes, seed, output)).toMatchObject({
        passed: true,
        failure: null,
        nodes,
        seed,
      })
      expect(lines.length).toBeLessThanOrEqual(36)
      expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(100)
    }
  }
})

test('runs the basic scenario by default', () => {
  const { out, code } = run([])
  expect(code).toBe(0)
  expect(out[0]).toBe('basic: a leader is elected, and one write reaches every node')
  expect(out).toEqual(run(['basic']).out)
  expect(out.filter((line) => line.endsWith('greeting=hello'))).toHaveLength(3)
})

test.each(scenarios.filter(({ name }) => name !== 'split-vote'))(
  '$name has no split vote by default',
  ({ name }) => {
    expect(run([name]).out.join(' ').replaceAll(/ +/g, ' ')).not.toContain('split vote')
  },
)

test('--real-time starts anew, and --data continues the previous run', async () => {
  const data = `--data=${join(folder, 'data')}`
  for (const [flag, runs] of [
    ['--real-time', 1],
    [data, 1],
    [data, 2],
  ] as const) {
    const { code, out } = run([flag])
    expect([await code, out.filter((line) => line.endsWith(`runs=${runs}`)).length]).toEqual([0, 3])
  }
  expect(await run([data, '--nodes=5']).code).toBe(1)
})

test('--json prints exactly the documented event types', () => {
  const lines = runJson('drop-leader')
  const types = [
    'stateChange',
    'messageSent',
    'messageReceived',
    'voteGranted',
    'logAppended',
    'logCommitted',
    'electionStarted',
    'leaderElected',
  ]
  expect(new Set(lines.map(({ type }) => type))).toEqual(new Set(types))
  for (const event of lines)
    expect([event['tick'], event['node'], event['term']].map((field) => typeof field)).toEqual([
      'number',
      'number',
      'number',
    ])
})

test('--json matches each received message to one sent message and omits lost messages', () => {
  const lines = runJson('partition', '--seed', '7')
  const ids = (type: string): unknown[] => lines.filter((line) => line.type === type).map(({ id }) => id)
  const receivedIds = ids('messageReceived')
  expect(new Set(receivedIds).size).toBe(receivedIds.length)
  expect(ids('messageSent')).toEqual(expect.arrayContaining(receivedIds))
  expect(ids('messageSent').length).toBeGreaterThan(receivedIds.length)
})

test('--json reports commits in index order, with one event per snapshot', () => {
  const lines = runJson('snapshot-catch-up', '--seed', '7')
  const commits = new Map<unknown, number>()
  for (const { type, node, index, by } of lines) {
    if (type !== 'logCommitted') continue
    if (by === 'entries') expect(index).toBe((commits.get(node) ?? 1) + 1)
    commits.set(node, index as number)
  }
  expect(lines.filter(({ type, by }) => type === 'logCommitted' && by === 'snapshot')).toHaveLength(1)
})

test('--verbose prefixes each log line with node, term and role', () => {
  const { out } = run(['split-vote', '--verbose'])
  const log = out.filter((line) => line.startsWith('['))
  for (const line of log)
    expect(line).toMatch(/^\[node \d\]\[term \d+\]\[(follower|pre-candidate|candidate|leader)\] \S.*$/)
  expect(log).toContainEqual(
    expect.stringMatching(/^\[node \d\]\[term 2\]\[follower\] election timeout, becoming candidate$/),
  )
  expect(log).toContainEqual(expect.stringMatching(/^\[node \d\]\[term 1\]\[candidate\] lost the election$/))
  expect(log).toContainEqual(
    expect.stringMatching(/\]\[candidate\] elected leader of term \d+, becoming leader$/),
  )
  expect(log).toContainEqual(expect.stringMatching(/\]\[follower\] granted vote for node \d in term \d+$/))
  expect(log).toContainEqual(expect.stringMatching(/\]\[leader\] committed index 3$/))
  expect(out.filter((line) => !line.startsWith('['))).toEqual(run(['split-vote']).out)
})

test('--help and --list name every scenario', () => {
  for (const flag of ['--help', '--list']) {
    const { code, out } = run([flag])
    expect(code).toBe(0)
    for (const { name, summary } of scenarios)
      expect(out).toContainEqual(expect.stringMatching(`${name} +${summary}`))
  }
})

test.each([
  [['nope'], "error: Unknown scenario 'nope'; choose from basic, lagging-follower, "],
  [['basic', 'partition'], 'error: Expected one scenario, got basic partition'],
  [
    ['--colour'],
    "error: Unknown option '--colour'; the options are --nodes, --seed, --verbose, --json, --real-time, --data, --list, --help",
  ],
  [['--nodes'], "error: Option '--nodes <value>' argument missing; the options are "],
  [['--nodes', 'many'], "error: Expected --nodes to be an integer, got 'many'"],
  [['--nodes', '10'], 'error: Expected --nodes of basic to be one of 1, 2, 3, 4, 5, 6, 7, 8, 9 ('],
  [['partition', '--nodes', '2'], 'error: Expected --nodes of partition to be one of 3, 4, '],
  [['split-vote', '--nodes', '5'], 'error: Expected --nodes of split-vote to be one of 4, 6, 8 ('],
  [['membership', '--nodes', '3'], 'error: Expected --nodes of membership to be 1 ('],
  [['--seed', '-1'], "error: Expected --seed to be an integer from 0 to 4294967295, got '-1'"],
  [['--seed', '1.5'], "error: Expected --seed to be an integer from 0 to 4294967295, got '1.5'"],
  [
    ['--seed', '4294967296'],
    "error: Expected --seed to be an integer from 0 to 4294967295, got '4294967296'",
  ],
  [['partition', '--real-time'], 'error: Expected no other scenario and only --nodes with'],
  [['--verbose', '--json'], 'error: Expected --verbose or --json, got both'],
])('rejects %j with a one-line error', (args, message) => {
  const { code, out, error } = run(args)
  expect(code).toBe(2)
  expect(out).toEqual([])
  expect(error).toHaveLength(1)
  expect(error[0]?.slice(0, message.length)).toBe(message)
})

test.concurrent('exits with 2 for invalid arguments', async () => {
  const result = await runExample(main, 'nope')
  expect(result).toMatchObject({ code: 2, out: '' })
  expect(result.error).toMatch(/^error: Unknown scenario 'nope'; choose from basic, .*\n$/)
})

const nodes = { default: 1, allowed: [1], reason: 'test scenario' }

test('reports a failed check and exits with 1', () => {
  const failing: Scenario = {
    name: 'failing',
    summary: 'fails a check',
    nodes,
    run(demo) {
      demo.elect()
      demo.check('the sky is green', false)
    },
  }
  const { code, out } = run([], [failing])
  expect(code).toBe(1)
  expect(out.at(-1)).toMatch(/^✘ failing: check failed at tick \d+: the sky is green$/)
  const json = run(['--json'], [failing])
  expect([json.code, json.error.at(-1)]).toEqual([1, out.at(-1)])
})

test('reports a RaftError as a failure and rethrows other errors', () => {
  const misused: Scenario = {
    name: 'misused',
    summary: 'passes an invalid argument',
    nodes,
    run: ({ cluster }) => cluster.node(1).reportSnapshot(0, 'finish'),
  }
  const { code, out } = run([], [misused])
  expect(code).toBe(1)
  expect(out.at(-1)).toMatch(/check failed at tick 0: Expected `id` to be a safe integer/)
  const broken: Scenario = {
    name: 'broken',
    summary: 'throws a TypeError',
    nodes,
    run() {
      throw new TypeError('bug')
    },
  }
  expect(() => run([], [broken])).toThrow(TypeError)
})

test('fails a scenario when a wait times out', () => {
  const waiting: Scenario = {
    name: 'waiting',
    summary: 'waits forever',
    nodes,
    run: ({ cluster }) => waitUntil(cluster, 'never', () => false),
  }
  expect(run([], [waiting]).out.at(-1)).toMatch(
    /check failed at tick 2000: never \(timed out after 2000 ticks\)$/,
  )
})
