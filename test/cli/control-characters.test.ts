/** Stored or received text must neither control the operator's terminal nor forge a line. */

import { createServer } from 'node:net'
import { PassThrough } from 'node:stream'
import { defineMachine, type MachineNode, scheduler } from 'quorate-raft/machines'
import { WalStorage } from 'quorate-raft/wal'
import { expect, onTestFinished, test, vi } from 'vitest'
import { printable, style, Terminal, wrapQuoting } from '../../src/cli/terminal.ts'
import { encodeReply } from '../../src/transport/tcp/handshake.ts'
import { freePorts } from '../../tools/support/ports.ts'
import { spawnSync } from '../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { Member } from '../node/nodes.ts'
import { type CommandResult, quorate, runCommand } from '../support/command.ts'

/**
 * Sets the clipboard, clears the screen, uses one of the command's own colors, and starts new lines. One line
 * break is within backticks, where the command does not wrap text.
 */
const hostile = 'MARK\u001B]52;c;aGk=\u0007\u001B[2J\u009B8m\u001B[32mgreen\r\nforged`\nforged`'

const machines = {
  jobs: scheduler(),
  reminders: defineMachine({
    state: () => ({}),
    commands: { add: ({ setTimer }, key: string) => setTimer(key, { afterMs: 1 }) },
    onTimer(_, key) {
      throw new Error(`Unknown timer: ${key}`)
    },
  }),
}
const yearly = { everyMs: 365 * 86_400_000, maxAttempts: 1 }
const waiting = { timeout: 60_000, interval: 50 }

/** Runs the command on a terminal, and answers its prompt with yes. */
function runOnTerminal(address: string, ...args: string[]): Promise<CommandResult> {
  return runCommand([...args, '--endpoints', address, '--timeout', '30'], { typed: 'y\n' })
}

async function open() {
  const member = await Member.create('a')
  const node: unknown = await member.open({ stateMachine: undefined, machines } as never)
  const run = (...args: string[]) => runOnTerminal(member.address, ...args)
  return { run, ...(node as MachineNode<typeof machines>).machines }
}

/** Expects the output to show `hostile`, with no control character but the command's own. */
function expectEscaped({ out, error }: CommandResult): void {
  const output = out + error
  expect(output).toMatch(/MARK\\(u001b|033)]52/)
  expect(output).not.toContain('\u001B[32mgreen')
  expect(output).not.toMatch(/\nforged/)
  // oxlint-disable-next-line no-control-regex -- The output has colors.
  expect(output.replaceAll(/\u001B\[\d+m|\n/g, '')).not.toMatch(/\p{Cc}/u)
}

test("escapes a job's name, in the output and in the prompt", async () => {
  const { jobs, run } = await open()
  jobs.schedule(hostile, yearly, () => Promise.reject(new Error('failed')))
  await vi.waitFor(async () => expect(await jobs.list()).toHaveLength(1), waiting)
  expectEscaped(await run('job', 'trigger', hostile))
  await vi.waitFor(async () => expect((await run('status')).out).toContain('MARK'), waiting)

  for (const args of [['status'], ['job', 'list'], ['job', 'show', hostile]])
    expectEscaped(await run(...args))
  const { out, error } = await run('job', 'remove', hostile)
  for (const text of [out, error]) expectEscaped({ code: 0, out: text, error: '' })
})

test.for([1, 2])("escapes a job's error with maxAttempts: %i", async (maxAttempts) => {
  const { jobs, run } = await open()
  jobs.schedule('import', { ...yearly, maxAttempts }, ({ attempt, signal }) => {
    if (attempt === 1) throw new Error(hostile)
    // The error of the first attempt is shown as the last error while the second attempt runs.
    return new Promise((resolve) => signal.addEventListener('abort', resolve))
  })
  await vi.waitFor(() => jobs.trigger('import'), waiting)
  await vi.waitFor(async () => expect((await run('job', 'show', 'import')).out).toContain('MARK'), waiting)

  expectEscaped(await run('job', 'show', 'import'))
  if (maxAttempts === 1) expectEscaped(await run('status'))
  await jobs.remove('import')
})

test("escapes a timer's key and error, and leaves them intact in --json", async () => {
  const { reminders, run } = await open()
  await reminders.add(hostile)
  await vi.waitFor(async () => expect((await run('status')).out).toContain('MARK'), waiting)

  expectEscaped(await run('status'))
  const { findings } = JSON.parse((await run('status', '--json')).out) as { findings: { problem: string }[] }
  expect(findings[0]?.problem).toContain(`Unknown timer: ${hostile}`)
})

test.for(['status', 'health'])("%s escapes a stranger's rejection", async (command) => {
  const [port] = await freePorts(1)
  const reply = encodeReply({ status: 'cluster', text: hostile })
  const server = createServer((socket) =>
    socket
      .on('error', () => {})
      .resume()
      .end(reply),
  )
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())

  expectEscaped(await runOnTerminal(`127.0.0.1:${port}`, command))
})

test('escapes the lines and prompts of any subcommand, and keeps its colors', async () => {
  const stream = Object.assign(new PassThrough({ encoding: 'utf8' }), { isTTY: true })
  const io = { stdin: stream, stdout: stream, stderr: stream, env: {} }
  const terminal = new Terminal(io, new AbortController().signal)

  const styled = (['bold', 'dim', 'green', 'yellow', 'red'] as const).map((format) => style(format, format))
  terminal.print([...styled, 'a\u001B[2J\u001B[8m\u009B\nb'])
  expect(stream.read()).toBe(`${styled.join('\n')}\na\\u001b[2J\\u001b[8m\\u009b\\nb\n`)

  await terminal.confirm(hostile, true)
  expectEscaped({ code: 0, out: '', error: stream.read() as string })
})

test('inspect keeps the line breaks of a record with many operations', async () => {
  const directory = temporaryDirectory()
  const storage = await WalStorage.open({ directory, cluster: 'c', node: 1 })
  const hardStates = Array.from({ length: 10 }, (_, i) => ({ term: i + 1, vote: null, commit: 0 }))
  await Promise.all(
    hardStates.map((hardState) => storage.write({ hardState, entries: [], snapshot: null, mustSync: true })),
  )
  await storage.close()

  expect((await quorate('inspect', directory, '--records')).out).toMatch(/ bytes:\n {4}\w/)
})

test('inspect escapes the name of the node', async () => {
  const directory = temporaryDirectory()
  await (await WalStorage.open({ directory, cluster: 'c', node: hostile })).close()
  expectEscaped(await runCommand(['inspect', directory], { typed: '' }))
})

test("an application's text cannot start a line of advice", () => {
  for (let length = 1; length < 170; length++) {
    const text = `${'x'.repeat(length)} Next: Run \`a b\`.`
    const [first = '', ...rest] = wrapQuoting(text)
    for (const line of rest) expect(line).toMatch(/^ {2}\| .{1,76}$/)
    expect([first, ...rest].join('').replaceAll(/[ |]/g, '')).toBe(text.replaceAll(' ', ''))
  }
})

test.skipIf(process.platform === 'win32')('a key that is pasted from a table is that key', () => {
  const keys = [
    '',
    '$(echo)k',
    'a  $5',
    "it's",
    'a\\',
    '~',
    '*',
    '#',
    '!!',
    '`a`',
    '{a,b}',
    'é',
    "'\u202E1\\n",
    hostile,
  ]
  const cells = keys.map(printable).join(' ')
  expect(cells).toMatch(/^[ -~é]+$/)
  const { stdout } = spawnSync('bash', ['-c', `printf '%s\\0' ${cells}`])
  expect(String(stdout).split('\0')).toEqual([...keys, ''])
})
