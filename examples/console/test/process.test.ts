/** The console as a program: what goes in by a pipe or a terminal, and how it ends. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'

import { complete } from '../execute.ts'
import { Session } from '../session.ts'
import { Prompt, runTerminal } from '../terminal.ts'
import { bundle } from '../../../tools/mutants/plant.ts'
import { play } from './play.ts'

const cwd = fileURLToPath(new URL('../../..', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'quorate-console-'))
const main = [join(folder, 'console.mjs')]

beforeAll(() => bundle(null, main[0] as string, 'examples/console/main.ts'))
afterAll(() => {
  rmSync(folder, { recursive: true })
})

/** Runs it with this input. */
async function run(
  input: string,
  ...args: string[]
): Promise<{ code: number | null; out: string; error: string }> {
  const child = spawn(process.execPath, [...main, ...args], { cwd, stdio: 'pipe' })
  let [out, error] = ['', '']
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (error += text))
  child.stdin.on('error', () => {})
  child.stdin.end(input)
  const [code] = (await once(child, 'close')) as [number | null]
  return { code, out, error }
}

test('a script by a pipe is the same session, and the exit code is 0', async () => {
  const script = 'submit x\nstatus\nkill leader\nstatus\nquit\n'
  const { out } = await play(script)
  expect(await run(script)).toEqual({
    code: 0,
    out: `3 nodes, seed 9; 'help' lists the commands\n${out.map((line) => `${line}\n`).join('')}`,
    error: '',
  })
})

test('a script with a mistake goes on to its end, and the exit code is 1; lines may end as on Windows, the last one not at all', async () => {
  const { code, out, error } = await run('foo\r\n\r\nsubmit x\r\nkill 9', '--nodes', '5', '--seed', '3')
  expect(code).toBe(1)
  expect(error).toBe('2 of the commands could not be done\n')
  expect(out).toContain('! line 1: there is no command')
  expect(out).toContain(': x=1\n')
  expect(out).toMatch(/! line 4: there is no node '9'; .*\n$/)
})

test('no input at all is a short session, bytes that are no text are no command', async () => {
  expect(await run('')).toMatchObject({ code: 0, error: '' })
  const { code, out } = await run('\ufffd\u0000\u0007\n')
  expect(code).toBe(1)
  expect(out).toContain('! line 1: a line has no control characters')
})

test.each([
  [['--nodes', '0'], "error: Expected --nodes to be a whole number from 1 to 9, got '0'; see --help\n"],
  [['--nodes', '1e1'], "error: Expected --nodes to be a whole number from 1 to 9, got '1e1'; see --help\n"],
  [
    ['--seed', '-1'],
    "error: Expected --seed to be a whole number from 0 to 4294967295, got '-1'; see --help\n",
  ],
  [
    ['--tick-ms', '0'],
    "error: Expected --tick-ms to be a whole number from 1 to 10000, got '0'; see --help\n",
  ],
  [['--tea'], "error: Unknown option '--tea'; see --help\n"],
  [['demo'], /^error: Unexpected argument 'demo'.*; see --help\n$/],
])('a wrong command line, %j, is exit code 2 and a line that says why', async (args, message) => {
  const { code, out, error } = await run('', ...args)
  expect({ code, out }).toEqual({ code: 2, out: '' })
  expect(error).toMatch(message)
})

test('--help says what there is', async () => {
  const { code, out } = await run('', '--help')
  expect(code).toBe(0)
  expect(out).toMatch(/^Usage: npm run console/)
})

test('whoever reads may stop early: no failure, and nothing more is said', async () => {
  const child = spawn(process.execPath, main, { cwd, stdio: 'pipe' })
  child.stdout.destroy()
  let error = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (error += text))
  child.stdin.on('error', () => {})
  child.stdin.end('help\n'.repeat(2000))
  const [code] = (await once(child, 'close')) as [number | null]
  expect({ code, error }).toEqual({ code: 0, error: '' })
})

test('the tab key completes commands, nodes, keys and kinds', () => {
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

/** A session in a terminal that is none: what is typed, and what is seen. */
function terminal(tickMs = 1) {
  const [input, output] = [new PassThrough(), new PassThrough()]
  let seen = ''
  output.setEncoding('utf8').on('data', (text: string) => (seen += text))
  const prompt = new Prompt(output)
  const session = new Session(3, 9, (line) => {
    prompt.say(line)
  })
  const end = runTerminal(session, prompt, { input, output, tickMs })
  onTestFinished(() => {
    input.end()
  })
  return { session, input, end, seen: () => seen }
}

test('in a terminal time passes by itself, and what comes of a command is told when it is known', async () => {
  const { input, end, seen } = terminal()
  await vi.waitFor(() => {
    expect(seen()).toContain('node 1 leads term 1')
  })
  input.write('submit x\r')
  await vi.waitFor(() => {
    expect(seen()).toContain('entry 3 is committed at tick')
  })
  input.write('foo\r')
  await vi.waitFor(() => {
    expect(seen()).toContain("there is no command 'foo'")
  })
  input.write('quit\r')
  await end
})

test('what is told while somebody types leaves what he has typed; the arrow brings back the last command', async () => {
  const { input, end, seen, session } = terminal(5)
  input.write('sta')
  await vi.waitFor(() => {
    expect(seen()).toMatch(/leads term 1\n.*raft> sta/)
  })
  input.write('tus\r')
  await vi.waitFor(() => {
    expect(seen()).toContain('node  role')
  })
  const before = seen().length
  input.write('\u001b[A\r')
  await vi.waitFor(() => {
    expect(seen().slice(before)).toContain('node  role')
  })
  expect(session.ids).toEqual([1, 2, 3])
  input.end()
  await end
})

test('control-C gives up a line, and an empty line the session', async () => {
  const { input, end, session } = terminal()
  input.write('kill 1\u0003')
  input.write('kill 2\r')
  await vi.waitFor(() => {
    expect(session.cluster.crashed).toEqual([2])
  })
  input.write('\u0003')
  await end
})

// util-linux has it, and so has every Linux; the program of that name on a Mac takes other arguments.
test.skipIf(!existsSync('/usr/bin/script') || process.platform !== 'linux')(
  'in a real terminal (script, of util-linux) it prompts, answers and ends with 0',
  async () => {
    const command = `${process.execPath} ${main.join(' ')} --tick-ms 5`
    const child = spawn('script', ['-qefc', command, '/dev/null'], { cwd, stdio: 'pipe' })
    let seen = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => (seen += text))
    await vi.waitFor(
      () => {
        expect(seen).toContain('leads term 1')
      },
      { timeout: 30_000 },
    )
    child.stdin.write('sub')
    await vi.waitFor(() => {
      expect(seen).toContain('sub')
    })
    // In one piece with the rest it would be taken for text that was pasted.
    child.stdin.write('\t')
    await vi.waitFor(() => {
      expect(seen).toContain('mit ')
    })
    child.stdin.write('x\r')
    await vi.waitFor(
      () => {
        expect(seen).toMatch(/entry 3 is committed at tick \d+: x=1/)
      },
      { timeout: 30_000 },
    )
    child.stdin.write('quit\r')
    const [code] = (await once(child, 'close')) as [number | null]
    expect(code).toBe(0)
  },
)
