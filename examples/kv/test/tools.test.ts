/** The tool at the command line, as a user has it: what it prints, and its exit codes. */

import { spawn, spawnSync } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { runCli } from '../cli.ts'
import { ask, bundled, eventually, Process, Processes, run } from './processes.ts'
import { freePorts } from '../../../test/support/tcp-network.ts'

test('keys are put, read, replaced and deleted, and each command says what it did', async () => {
  const nodes = await Processes.start(1)
  const kv = (...args: string[]) => run(...args, '--at', nodes.at)
  const put = await kv('put', 'greeting', 'hello')
  expect([put.code, put.output]).toEqual([0, expect.stringMatching(/^created greeting, version \d+\n$/)])
  expect(await kv('get', 'greeting')).toEqual({ code: 0, output: 'hello' })
  expect((await kv('put', 'greeting', 'x', '--if-absent')).code).toBe(1)
  expect((await kv('cas', 'greeting', 'hello', 'bye')).code).toBe(0)
  const late = await kv('cas', 'greeting', 'hello', 'again')
  expect([late.code, late.output]).toEqual([
    1,
    expect.stringContaining('Expected another value, but it has version'),
  ])
  expect(await kv('delete', 'greeting')).toEqual({ code: 0, output: 'deleted greeting\n' })
  const gone = await kv('get', 'greeting')
  expect([gone.code, gone.output]).toEqual([1, expect.stringContaining("There is no key 'greeting'")])
})

test('a value that is no text comes out as it went in', async () => {
  const nodes = await Processes.start(1)
  const value = Uint8Array.of(0xff, 0xfe, 0, 1, 0x0a)
  await nodes.ask(1, 'PUT', '/kv/bytes', value)
  const got = spawnSync(process.execPath, [await bundled(), 'get', 'bytes', '--at', nodes.at])
  expect([...got.stdout]).toEqual([...value])
  const { output } = await run('get', 'bytes', '--json', '--at', nodes.at)
  expect(JSON.parse(output)).toMatchObject({ key: 'bytes', base64: '//4AAQo=' })
})

test('behind -- there are only values, whatever they look like', async () => {
  const nodes = await Processes.start(1)
  const put = await run('put', '--at', nodes.at, '--', '-1', '--help')
  expect([put.code, put.output]).toEqual([0, expect.stringMatching(/^created -1, /)])
  expect((await nodes.ask(1, 'GET', '/kv/-1')).text).toBe('--help')
})

test.skipIf(process.platform === 'win32')('an input that cannot be read is told in plain words', async () => {
  const folder = openSync(tmpdir(), 'r')
  onTestFinished(() => {
    closeSync(folder)
  })
  const put = [await bundled(), 'put', 'a', '-']
  const { status, stderr } = spawnSync(process.execPath, put, { stdio: [folder, 'pipe', 'pipe'] })
  expect([status, stderr.toString()]).toEqual([
    2,
    expect.stringMatching(/^Expected a value from the input: EISDIR.*\nSee: .*\n$/),
  ])
})

test('a node that hangs holds nobody up who asks it first, and a write that it has not been given is done', async () => {
  const nodes = await Processes.start(3)
  const hanging = ((await nodes.leader(1)) % 3) + 1
  const others = [1, 2, 3].filter((id) => id !== hanging)
  const at = [hanging, ...others].map((id) => `127.0.0.1:${nodes.http(id)}`).join(',')
  nodes.process(hanging).child.kill('SIGSTOP')
  const begin = performance.now()
  expect((await run('put', 'a', 'b', '--at', at)).code).toBe(0)
  expect(await run('get', 'a', '--at', at)).toEqual({ code: 0, output: 'b' })
  // Either waited for ten seconds.
  expect(performance.now() - begin).toBeLessThan(9000)
})

test('a node is counted once, by whichever name it is asked, and a change that changes nothing says so', async () => {
  const nodes = await Processes.start(1)
  const at = `localhost:${nodes.http(1)},${nodes.at}`
  await eventually(async () => (await run('members', '--at', at)).output.includes(nodes.at))
  expect((await run('status', '--at', at)).output).toContain('1 of 1 nodes answer')
  const same = await run('members', 'add', '1', nodes.raft(1), '--at', at)
  expect([same.code, same.output]).toEqual([0, expect.stringContaining('Nothing has changed')])
  const moved = await run('members', 'add', '1', '127.0.0.1:1', '--at', at)
  expect([moved.code, moved.output]).toEqual([0, expect.not.stringContaining('Nothing has changed')])
})

test('a cluster is looked at, gets another member, another leader and snapshots, also when the first node is down', async () => {
  const nodes = await Processes.start(3, 1)
  const kv = (...args: string[]) => run(...args, '--at', nodes.at)
  nodes.startNode(4, '--join')
  const added = await kv('members', 'add', '4', nodes.raft(4), '--learner')
  expect([added.code, added.output]).toEqual([0, expect.stringMatching(/^4 +learner /m)])
  expect((await kv('members', 'promote', '4')).output).toMatch(/^4 +voter /m)
  await nodes.process(1).kill()
  await nodes.ready(4)
  // It has an election timeout to take over, and on a busy machine that may not do.
  await eventually(async () => (await kv('transfer', '4')).output === 'node 4 leads\n')
  const status = await kv('status')
  expect([status.code, status.output]).toEqual([
    0,
    expect.stringContaining('3 of 4 nodes answer; node 4 leads'),
  ])
  expect(status.output).toMatch(/^1 .*no answer$/m)
  const snapshots = await kv('snapshot')
  expect([snapshots.code, snapshots.output]).toEqual([
    1,
    expect.stringMatching(/^node 4: snapshot at index \d+$/m),
  ])
  const removed = await kv('members', 'remove', '1')
  expect([removed.code, removed.output]).toEqual([0, expect.not.stringMatching(/^1 /m)])
})

test.each([
  [['get'], 'Expected KEY, got nothing'],
  [['get', 'a', 'b'], 'Expected KEY, got a b'],
  [['nonsense'], "Unknown command 'nonsense'"],
  [['get', 'a', '--nonsense'], '--nonsense'],
  [['put', 'a', '-1'], 'Values that begin with a dash come last, behind --'],
  [['watch', '--timeout', '1'], "Unknown option '--timeout'"],
  [['get', 'a', '--at', 'here'], "Expected --at to be an address like 127.0.0.1:9001, got 'here'"],
  [['up', '--nodes', '0'], 'Expected --nodes to be a whole number from 1 to 9'],
  [
    ['start', '--id', '0', '--peers', '1=127.0.0.1:1', '--http', '127.0.0.1:1', '--data', 'x'],
    'Expected --id',
  ],
  [
    ['start', '--id', '2', '--peers', '1=127.0.0.1:1', '--http', '127.0.0.1:1', '--data', 'x'],
    'where node 2 itself',
  ],
  [['members', 'marry', '1'], "got 'marry'"],
  [['chaos', '--minutes', 'few'], "got 'few'"],
  [['bench', '--kills', 'all'], "got 'all'"],
])('a wrong command line ends with code 2: %s', async (args, told) => {
  const lines: string[] = []
  const terminal = {
    out: (text: string) => lines.push(text),
    error: (text: string) => lines.push(text),
    raw: () => {},
    screen: null,
    stop: new AbortController().signal,
  }
  expect(await runCli(args, terminal)).toBe(2)
  expect(lines.join('\n')).toContain(told)
})

test('also as a process', async () => {
  const { code, output } = await run('nonsense')
  expect([code, output]).toEqual([2, expect.stringContaining("Unknown command 'nonsense'")])
})

test('nobody who answers is exit code 2, and the way to start a cluster', async () => {
  const [port] = await freePorts(1)
  const { code, output } = await run('get', 'a', '--at', `127.0.0.1:${port}`)
  expect([code, output]).toEqual([2, expect.stringContaining('npm run kv -- up --nodes 5')])
})

test('up runs a cluster that other commands find, and ends all of it when it is interrupted', async () => {
  // Below the range that the system hands out, or a test that runs at the same time could have one of them.
  const port = 20_000 + Math.floor(Math.random() * 10_000)
  const command = new Process(await bundled(), ['up', '--nodes', '3', '--port', `${port}`])
  const at = `127.0.0.1:${port + 2}`
  await eventually(
    async () => (await run('put', 'a', '1', '--at', at)).code === 0,
    () => command.output,
  )
  expect(command.output).toContain(
    `npm run visualizer, then http://127.0.0.1:7117/#live=127.0.0.1:${port + 1},${at},127.0.0.1:${port + 3}`,
  )
  const bench = await run('bench', '--at', at, '--seconds', '1', '--connections', '8', '--json')
  expect(bench.code).toBe(0)
  const report = JSON.parse(bench.output) as { puts: number; p50: number; p99: number }
  expect(report.puts).toBeGreaterThan(10)
  expect(report.p99).toBeGreaterThanOrEqual(report.p50)
  expect(await command.kill('SIGINT')).toBe(0)
  expect((await run('get', 'a', '--at', at, '--timeout', '1')).code).toBe(2)
})

test.skipIf(process.platform === 'win32')('npm that is asked to end takes the nodes with it', async () => {
  const nodes = await Processes.make(1)
  const known = `--id 1 --peers 1=${nodes.raft(1)} --http ${nodes.at} --data ${nodes.data(1)} --segment-mb 1`
  // As npm does it: there is a shell in between, which ends when it is told to, and tells nobody.
  const shell = spawn('sh', ['-c', `'${process.execPath}' '${await bundled()}' start ${known}; true`], {
    env: { ...process.env, npm_lifecycle_event: 'kv' },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  onTestFinished(() => {
    try {
      process.kill(-(shell.pid as number), 'SIGKILL')
    } catch {
      // All of its group are gone: the test has passed.
    }
  })
  let output = ''
  shell.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
  await eventually(async () => (await nodes.ask(1, 'GET', '/ready')).status === 200)
  shell.kill('SIGTERM')
  await eventually(() => Promise.resolve(output.endsWith('node 1 has stopped\n')))
})

test('whoever waits for an answer can stop with one Ctrl-C', async () => {
  const nodes = await Processes.start(1)
  const missing = ['members', 'add', '5', '127.0.0.1:1', '--at', nodes.at]
  const waiting = new Process(await bundled(), missing)
  await eventually(async () => (await nodes.ask(1, 'GET', '/members')).text.includes('"id":5'))
  const begin = performance.now()
  expect(await waiting.kill('SIGINT')).toBe(2)
  expect(performance.now() - begin).toBeLessThan(3000)
  expect(waiting.output).toContain('Stopped')
})

test('if up itself is killed, no node is left behind', async () => {
  const port = 20_000 + Math.floor(Math.random() * 10_000)
  const command = new Process(await bundled(), ['up', '--nodes', '1', '--port', `${port}`])
  const isUp = async (): Promise<boolean> => (await ask(port + 1, 'GET', '/ready')).status === 200
  await eventually(isUp, () => command.output)
  await command.kill()
  await eventually(() =>
    isUp().then(
      () => false,
      () => true,
    ),
  )
})
