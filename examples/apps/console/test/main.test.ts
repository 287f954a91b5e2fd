import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { bundle } from '../../../../tools/support/bundle.ts'
import { type ProcessResult, TestProcess } from '../../../../tools/support/processes.ts'
import { complete } from '../execute.ts'
import { Session } from '../session.ts'
import { Prompt, runTerminal } from '../terminal.ts'
import { runConsole } from './run-console.ts'

const cwd = join(import.meta.dirname, '../../../..')
const folder = mkdtempSync(join(tmpdir(), 'quorate-console-'))
const main = [join(folder, 'console.mjs')]

beforeAll(() => bundle('examples/apps/console/main.ts', main[0] as string))
afterAll(() => {
  rmSync(folder, { recursive: true })
})

/** Runs the console in a child process with `input` on stdin. */
function run(input: string | Buffer, ...args: string[]): Promise<ProcessResult> {
  const program = new TestProcess([...main, ...args], { cwd })
  program.child.stdin.on('error', () => {}).end(input)
  return program.result()
}

test('runs a piped script and exits with 0', async () => {
  const script = 'submit x\nstatus\nkill leader\nstatus\nquit\n'
  const { out } = await runConsole(script)
  expect(await run(script)).toEqual({
    code: 0,
    out: `3 nodes, seed 9; 'help' lists the commands\n${out.map((line) => `${line}\n`).join('')}`,
    error: '',
  })
})

test('continues after errors in a CRLF script with no final newline, and exits with 1', async () => {
  const { code, out, error } = await run('foo\r\n\r\nsubmit x\r\nkill 9', '--nodes', '5', '--seed', '3')
  expect(code).toBe(1)
  expect(error).toBe('2 commands failed\n')
  expect(out).toContain('! line 1: unknown command')
  expect(out).toContain(': "x"\n')
  expect(out).toMatch(/! line 4: unknown node '9'; .*\n$/)
})

test('accepts empty input and rejects binary input', async () => {
  expect(await run('')).toMatchObject({ code: 0, error: '' })
  const { code, out } = await run('\ufffd\u0000\u0007\n')
  expect(code).toBe(1)
  expect(out).toContain('! line 1: the input is UTF-16 or binary')
})

test('refuses a command in Latin-1, but not in UTF-8, and ignores the encoding of a comment', async () => {
  const latin1 = Buffer.from('# caf\u00e9\nsubmit caf\u00e9\n', 'latin1')
  const { out, error } = await run(Buffer.concat([latin1, Buffer.from('submit caf\u00e9\ufffd\n')]))
  expect(out).toContain('! line 2: the input is not UTF-8')
  expect(out).toContain(': "caf\u00e9\ufffd"\n')
  expect(error).toBe('1 command failed\n')
})

test('exits with 2 for an invalid option', async () => {
  const error = expect.stringContaining('Expected an integer from 1 to 9') as string
  expect(await run('', '--nodes', '0')).toEqual({ code: 2, out: '', error })
})

test('completes commands, nodes and event types', () => {
  const session = new Session(3, 9, () => {})
  expect(complete(session, 'st')).toEqual([['status '], 'st'])
  expect(complete(session, 're')).toEqual([['read', 'restart', 'remove'], 're'])
  expect(complete(session, 'kill ')).toEqual([['leader', 'follower', '1', '2', '3'], ''])
  expect(complete(session, 'kill l')).toEqual([['leader '], 'l'])
  expect(complete(session, 'events log')).toEqual([['logAppended', 'logCommitted'], 'log'])
  expect(complete(session, 'restart ')).toEqual([[], ''])
  session.cluster.crash(2)
  expect(complete(session, 'restart ')).toEqual([['2 '], ''])
  expect(complete(session, 'nothing x')).toEqual([[], 'x'])
})

/** Starts an interactive session on in-memory streams. */
function startTerminal(tickMs = 1) {
  const [input, output] = [new PassThrough(), new PassThrough()]
  let screen = ''
  output.setEncoding('utf8').on('data', (text: string) => (screen += text))
  const prompt = new Prompt(output)
  const session = new Session(3, 9, (line) => {
    prompt.print(line)
  })
  const exited = runTerminal(session, prompt, { input, output, tickMs })
  onTestFinished(() => {
    input.end()
  })
  return { session, input, exited, screen: () => screen }
}

test('preserves partial input during output and recalls history with the up arrow', async () => {
  const { input, exited, screen, session } = startTerminal(5)
  input.write('sta')
  await vi.waitFor(() => {
    expect(screen()).toMatch(/leads term 1\n.*raft> sta/)
  }, 30_000)
  input.write('tus\r')
  await vi.waitFor(() => {
    expect(screen()).toContain('node  role')
  }, 30_000)
  const before = screen().length
  input.write('\u001b[A\r')
  await vi.waitFor(() => {
    expect(screen().slice(before)).toContain('node  role')
  }, 30_000)
  expect(session.ids).toEqual([1, 2, 3])
  input.end()
  await exited
})

test('Ctrl-C clears the line, or exits on an empty line', async () => {
  const { input, exited, session } = startTerminal()
  input.write('kill 1\u0003')
  input.write('kill 2\r')
  await vi.waitFor(() => {
    expect(session.cluster.crashed).toEqual([2])
  }, 30_000)
  input.write('\u0003')
  await exited
})

// Uses `script` from util-linux. The macOS program of that name takes different arguments.
test.runIf(process.platform === 'linux')(
  'prompts, completes and exits with 0 in a pseudo-terminal (Linux only)',
  async () => {
    const commandPrefix = ['sh', '-c', 'exec script -qefc "$*" /dev/null', 'sh']
    const terminal = new TestProcess([...main, '--tick-ms', '5'], { cwd, commandPrefix })
    onTestFinished(async () => void (await terminal.kill()))
    const { stdin } = terminal.child
    const shows = (text: string | RegExp) => vi.waitFor(() => expect(terminal.stdout).toMatch(text), 30_000)
    await shows('leads term 1')
    stdin.write('sub')
    await shows('sub')
    // Send Tab separately, or readline treats it as pasted text.
    stdin.write('\t')
    await shows('mit ')
    stdin.write('x\r')
    await shows(/entry 3 is committed at tick \d+: "x"/)
    stdin.write('quit\r')
    expect(await terminal.exited).toBe(0)
  },
)
