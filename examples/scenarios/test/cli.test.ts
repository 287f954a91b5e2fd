import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { bundle } from '../../../tools/support/bundle.ts'
import { runExample, TestProcess } from '../../../tools/support/processes.ts'
import { runCli } from '../cli.ts'
import { eventTypes } from '../events.ts'
import { waitUntil } from '../expect.ts'
import type { Scenario } from '../scenario.ts'
import { scenarios } from '../scenarios/index.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-scenarios-'))
const main = join(folder, 'scenarios.mjs')

beforeAll(() => bundle('examples/scenarios/main.ts', main))
afterAll(() => {
  rmSync(folder, { recursive: true })
})

/** Runs the program in this process. */
async function run(args: readonly string[], available: readonly [Scenario, ...Scenario[]] = scenarios) {
  const out: string[] = []
  const error: string[] = []
  const code = await runCli(args, available, {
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
const runJson = async (...args: readonly string[]): Promise<readonly Line[]> =>
  (await run([...args, '--json'])).out.map((line) => JSON.parse(line) as Line)

test.each(scenarios)('$name produces the same output for the same seed', async ({ name }) => {
  const args = [name, '--seed', '7']
  const { code, out } = await run(args)
  expect(code).toBe(0)
  expect(out.at(-1)).toMatch(new RegExp(`^✔ ${name}: passed, \\d+ checks in \\d+ ticks$`))
  expect(await run(args)).toEqual({ code, out, error: [] })
})

test('exits quietly when stdout is closed', async () => {
  const demo = new TestProcess([main, 'partition', '--json'])
  demo.child.stdout.destroy()
  expect(await demo.result()).toMatchObject({ code: 0, error: '' })
})

test.concurrent.for(['--json', '--verbose'])(
  'prints identical %s output in a child process',
  async (flag) => {
    const args = ['drop-leader', flag, '--nodes', '5', '--seed', '7']
    expect(await runExample(main, ...args)).toEqual({ code: 0, out: text((await run(args)).out), error: '' })
  },
)

test('produces different output for a different seed', async () => {
  expect((await run(['basic', '--seed', '1'])).out).not.toEqual((await run(['basic', '--seed', '2'])).out)
})

test('runs the basic scenario by default', async () => {
  const { out, code } = await run([])
  expect(code).toBe(0)
  expect(out[0]).toBe('basic: a leader is elected, and one write reaches every node')
  expect(out).toEqual((await run(['basic'])).out)
  expect(out.filter((line) => line.endsWith('greeting=hello'))).toHaveLength(3)
})

test.each(scenarios.filter(({ name }) => name !== 'split-vote'))(
  '$name has no split vote by default',
  async ({ name }) => {
    expect((await run([name])).out.join(' ').replaceAll(/ +/g, ' ')).not.toContain('split vote')
  },
)

test.concurrent.for([
  ['basic', ''],
  ['lagging-follower', 'color=green '],
  ['drop-leader', 'lost=(none) after=yes '],
])(
  '%s starts anew with --real-time, and continues the previous run with --data',
  async ([name = '', values]) => {
    const data = `--data=${join(folder, name)}`
    for (const [flags, nodes, runs] of [
      [['--real-time', '--nodes=5'], 5, 1],
      [[data], 3, 1],
      [[data], 3, 2],
    ] as const) {
      const { code, out, error } = await run([name, ...flags])
      expect([code, error]).toEqual([0, []])
      expect(out.filter((line) => line.endsWith(`has ${values}runs=${runs}`))).toHaveLength(nodes)
    }
    expect((await run([name, data, '--nodes=5'])).code).toBe(1)
  },
)

test('reports a failed check in real time and exits with 1', async () => {
  const runInRealTime: Scenario['runInRealTime'] = (demo) => demo.checkValues({ sky: 'green' })
  expect(await run(['--real-time'], [{ ...scenarios[0], runInRealTime }])).toMatchObject({
    code: 1,
    error: ['check failed: node 1 has sky=green, not sky=(none)'],
  })
})

test('--json prints exactly the documented event types', async () => {
  const lines = await runJson('drop-leader')
  expect(new Set(lines.map(({ type }) => type))).toEqual(new Set(eventTypes))
  for (const event of lines) {
    expect([event['tick'], event['node'], event['term']].map((field) => typeof field)).toEqual([
      'number',
      'number',
      'number',
    ])
  }
})

test('--json matches each received message to one sent message and omits lost messages', async () => {
  const lines = await runJson('partition', '--seed', '7')
  const ids = (type: string): unknown[] => lines.filter((line) => line.type === type).map(({ id }) => id)
  const receivedIds = ids('messageReceived')
  expect(new Set(receivedIds).size).toBe(receivedIds.length)
  expect(ids('messageSent')).toEqual(expect.arrayContaining(receivedIds))
  expect(ids('messageSent').length).toBeGreaterThan(receivedIds.length)
})

test('--json reports commits in index order, with one event per snapshot', async () => {
  const lines = await runJson('snapshot-catch-up', '--seed', '7')
  const commits = new Map<unknown, number>()
  for (const { type, node, index, by } of lines) {
    if (type !== 'logCommitted') continue
    if (by === 'entries') expect(index).toBe((commits.get(node) ?? 1) + 1)
    commits.set(node, index as number)
  }
  expect(lines.filter(({ type, by }) => type === 'logCommitted' && by === 'snapshot')).toHaveLength(1)
})

test('--verbose prefixes each log line with node, term and role', async () => {
  const { out } = await run(['split-vote', '--verbose'])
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
  expect(out.filter((line) => !line.startsWith('['))).toEqual((await run(['split-vote'])).out)
})

test('--help and --list name every scenario', async () => {
  for (const flag of ['--help', '--list']) {
    const { code, out } = await run([flag])
    expect(code).toBe(0)
    for (const { name, summary } of scenarios)
      expect(out.join('\n')).toMatch(new RegExp(`${name} +${summary}`))
  }
})

test.each([
  ['nope', 'Allowed choices are basic, lagging-follower, '],
  ['split-vote --nodes 5', '--nodes of split-vote must be one of 4, 6, 8 ('],
  ['--seed -1', "argument '-1' is invalid. Expected an integer from 0 to 4294967295"],
  ['--seed 1.5', "argument '1.5' is invalid"],
  ['partition --real-time', 'only these scenarios: basic, lagging-follower, drop-leader'],
  ['--real-time --seed 1', 'cannot be used with'],
  ['--verbose --json', 'cannot be used with'],
  ['--ready --json', 'cannot be used with'],
  ['--ready --verbose', 'cannot be used with'],
  ['--ready --real-time', 'cannot be used with'],
])('rejects %s', async (args, message) => {
  expect(await run(args.split(' '))).toEqual({ code: 2, out: [], error: [expect.stringContaining(message)] })
})

const nodes = { default: 1, allowed: [1], reason: 'test scenario' }

test.each<[string, Scenario['run'], RegExp]>([
  ['a failed check', (demo) => demo.check('the sky is green', false), /tick 0: the sky is green$/],
  ['a timeout', ({ cluster }) => waitUntil(cluster, 'never', () => false), /never \(timed out after 2000/],
  ['a RaftError', ({ cluster }) => cluster.node(1).reportSnapshot(0, 'finish'), /Expected `id` to be a safe/],
])('reports %s and exits with 1', async (_, script, message) => {
  const scenario = { name: 'failing', summary: 'fails', nodes, run: script }
  const { code, out } = await run([], [scenario])
  expect([code, out.at(-1)]).toEqual([1, expect.stringMatching(message)])
  expect(await run(['--json'], [scenario])).toMatchObject({ code: 1, error: [out.at(-1)] })
})
