import { closeSync, openSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { spawnSync } from '../../../../../tools/support/sync-processes.ts'
import { keyPath } from '../../client.ts'
import { bundle, expectExit, run, TestCluster } from '../support/cluster.ts'

const cluster = await TestCluster.create(3, 0, afterAll)
const kv = (command: string, ...args: string[]) => run(command, '--endpoints', cluster.endpoints, ...args)

beforeAll(() => cluster.startAll())

test('puts, gets, swaps and deletes a key', async () => {
  expectExit(await kv('put', 'greeting', 'hello'), 0, /^created greeting, version \d+\n$/)
  expectExit(await kv('get', 'greeting'), 0, /^hello$/)
  expectExit(await kv('put', 'greeting', 'x', '--if-absent'), 1, 'Precondition failed')
  expectExit(await kv('cas', 'greeting', 'hello', 'bye'), 0, 'replaced greeting')
  expectExit(await kv('cas', 'greeting', 'hello', 'again'), 1, 'the key is at version')
  expectExit(await kv('del', 'greeting'), 0, /^deleted greeting\n$/)
  expectExit(await kv('get', 'greeting'), 1, "Key 'greeting' not found")
})

test('gets and deletes the keys with a prefix', async () => {
  // The large value ends the first page.
  const large = 'x'.repeat(2 ** 20)
  for (const [key, value] of Object.entries({
    'a+ &/3': 'three',
    'a+ &/1': large,
    'a+ &/2': 'two',
    'a+': 'other',
  }))
    await cluster.request(1, 'PUT', keyPath(key), value)
  const { output } = await kv('get', '--prefix', 'a+ &/')
  expect(output.replace(large, 'large')).toBe('a+ &/1\nlarge\na+ &/2\ntwo\na+ &/3\nthree\n')
  expectExit(await kv('get', '--prefix', 'a+ &/', '--keys-only', '--limit=2'), 0, /^a\+ &\/1\na\+ &\/2\n$/)
  expectExit(await kv('del', '--prefix', 'a+ &/'), 0, /^deleted 3 keys\n$/)
  expectExit(
    await kv('get', '--prefix', 'a+', '--json'),
    0,
    /^{"key":"a\+","value":"other","version":\d+}\n$/,
  )
})

test('deletes every key only with --all', async () => {
  await cluster.request(1, 'PUT', '/kv/kept', 'v')
  expectExit(await kv('del', '--prefix', ''), 2, 'The prefix is empty')
  expect((await cluster.request(1, 'GET', '/kv/kept')).text).toBe('v')
  expectExit(await kv('del', '--prefix', '', '--all'), 0, /^deleted [1-9]/)
  expect((await cluster.request(1, 'GET', '/kv/kept')).status).toBe(404)
})

test('escapes keys and values on a terminal', async () => {
  await cluster.request(1, 'PUT', keyPath('tty$a'), 'a\u001B[2J\n\u202E')
  const asTerminal = ['--import', 'data:text/javascript,process.stdout.isTTY=true']
  const get = (...args: string[]) =>
    String(
      spawnSync(process.execPath, [...asTerminal, bundle, 'get', ...args, '--endpoints', cluster.endpoints])
        .stdout,
    )
  expect(get('tty$a')).toBe('a\\u001b[2J\\n\\u202e\n')
  expect(get('--prefix', 'tty')).toBe("'tty$a'\na\\u001b[2J\\n\\u202e\n")
})

test('does not repeat the password of an invalid address', async () => {
  const result = await run('get', 'a', '--endpoints', 'http://ann:hunter,2@127.0.0.1:1')
  expectExit(result, 2, 'must not have a user or a password')
  expect(result.output).not.toContain('hunter')
})

test('passes a binary value through stdin and stdout unchanged', async () => {
  const input = Buffer.of(0xff, 0xfe, 0, 1, 0x0a)
  spawnSync(process.execPath, [bundle, 'put', 'bytes', '-', '--endpoints', cluster.endpoints], { input })
  expect(
    spawnSync(process.execPath, [bundle, 'get', 'bytes', '--endpoints', cluster.endpoints]).stdout,
  ).toEqual(input)
  expect(JSON.parse((await kv('get', 'bytes', '--json')).output)).toMatchObject({
    key: 'bytes',
    base64: '//4AAQo=',
  })
})

test('reads an omitted value from stdin', async () => {
  spawnSync(process.execPath, [bundle, 'put', 'piped', '--endpoints', cluster.endpoints], { input: 'v' })
  expect((await cluster.request(1, 'GET', '/kv/piped')).text).toBe('v')
})

test('treats arguments after -- as values', async () => {
  expectExit(await kv('put', '--', '-1', '--help'), 0, /^created -1, /)
  expect((await cluster.request(1, 'GET', '/kv/-1')).text).toBe('--help')
})

test('exits with 2 if stdin cannot be read', () => {
  const directory = openSync(tmpdir(), 'r')
  onTestFinished(() => closeSync(directory))
  const { status, stderr } = spawnSync(process.execPath, [bundle, 'put', 'a', '-'], {
    stdio: [directory, 'pipe', 'pipe'],
  })
  expectExit({ code: status, output: stderr.toString() }, 2, 'Cannot read the value from stdin: EISDIR')
})

test('does not wait for a stalled node that is listed first', async () => {
  const leader = await cluster.leader(1)
  const stalled = (leader % 3) + 1
  cluster.process(stalled).child.kill('SIGSTOP')
  onTestFinished(() => void cluster.process(stalled).child.kill('SIGCONT'))
  // Waiting for this timeout would exceed the test's.
  const options = [
    `--endpoints=${cluster.httpAddress(stalled)},${cluster.httpAddress(leader)}`,
    '--timeout=60',
  ]
  expectExit(await run('put', 'a', 'b', ...options), 0, 'created')
  expectExit(await run('get', 'a', ...options), 0, /^b$/)
}, 50_000)
