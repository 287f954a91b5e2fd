/** The output of the commands for maps meets a full disk, a closed pipe and a reader that pauses. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { type MachineNode, map } from 'quorate-raft/machines'
import { expect, onTestFinished, test, vi } from 'vitest'
import { run } from '../../../src/cli/run.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { Member } from '../../node/nodes.ts'

const machines = { m: map<string>() }
const main = join(import.meta.dirname, '../../../src/cli/main.ts')

/** Starts a member whose map has this many values of 500 kB. */
async function start(keys: number): Promise<Member> {
  const member = await Member.create('a', { stateMachine: undefined, machines } as never)
  const node = (await member.open()) as unknown as MachineNode<typeof machines>
  for (let i = 0; i < keys; i++) await node.machines.m.set(`k${i}`, 'x'.repeat(500_000))
  return member
}

/** Runs a script in which `"$@"` is `quorate-raft map`. */
function shell({ address }: Member, script: string) {
  const env = {
    ...process.env,
    QUORATE_ENDPOINTS: address,
    QUORATE_TIMEOUT: '30',
    OUT: join(temporaryDirectory(), 'out'),
  }
  const child = spawn('bash', ['-c', script, 'bash', process.execPath, '--import', 'tsx', main, 'map'], {
    env,
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const result = Promise.all([once(child, 'exit'), text(child.stderr)]).then(([[code], error]) => ({
    code: code as number,
    error,
  }))
  return { child, result }
}

test('a short write or a reset socket fails the command, and a closed pipe ends it silently', async () => {
  const member = await start(1)
  await using server = createServer((socket) => socket.once('data', () => socket.resetAndDestroy())).listen(
    0,
    '127.0.0.1',
  )
  await once(server, 'listening')
  const socket = `/dev/tcp/127.0.0.1/${(server.address() as AddressInfo).port}`
  // The kernel cuts a write at this limit, as it does on a full disk. `get` writes only once.
  const results = await Promise.all([
    shell(member, 'ulimit -f 400; "$@" get m k0 --json >"$OUT"').result,
    shell(member, 'ulimit -f 400; "$@" list m >"$OUT"').result,
    shell(member, 'set -o pipefail; "$@" list m | head -c 1').result,
    shell(member, `{ echo; "$@" get m k0 --json; } >${socket}`).result,
    shell(member, `{ echo; "$@" list m; } >${socket}`).result,
  ])
  const error = 'quorate-raft: Cannot write the output: EFBIG\n'
  expect(results).toEqual([
    { code: 2, error },
    { code: 1, error },
    { code: 130, error: '' },
    { code: 2, error: error.replace('EFBIG', 'ECONNRESET') },
    { code: 1, error: error.replace('EFBIG', 'ECONNRESET') },
  ])
})

test('SIGTERM ends a command whose pipe is full', async () => {
  const member = await start(1)
  const codes = ['export m', 'get m k0'].map(async (args) => {
    const { child, result } = shell(member, `exec "$@" ${args}`)
    child.stdout.on('readable', () => {})
    await vi.waitFor(() => expect(child.stdout.readableLength).toBeGreaterThan(1000), 60_000)
    child.kill('SIGTERM')
    return (await result).code
  })
  expect(await Promise.all(codes)).toEqual([130, 130])
})

test('a member waits an hour for a reader, and then the error and the log name the cause', async () => {
  // This is more than the buffers of a connection hold.
  const member = await start(60)
  const timers = vi.spyOn(globalThis, 'setTimeout')
  const clearing = vi.spyOn(globalThis, 'clearTimeout')
  onTestFinished(() => void vi.restoreAllMocks())
  const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()]
  const env = { QUORATE_ENDPOINTS: member.address, QUORATE_TIMEOUT: '30' }
  const code = run(['map', 'export', 'm'], { stdin, stdout, stderr, env }, new AbortController().signal)

  const [expire] = await vi.waitFor(() => {
    const i = timers.mock.calls.findLastIndex(([, ms]) => ms === 3_600_000)
    expect([i >= 0, stdout.writableNeedDrain]).toEqual([true, true])
    expect(clearing.mock.calls.some(([timer]) => timer === timers.mock.results[i]!.value)).toBe(false)
    return timers.mock.calls[i]!
  }, 30_000)
  const now = performance.now.bind(performance)
  vi.spyOn(performance, 'now').mockImplementation(() => now() + 3_600_000)
  expire()
  stdout.resume()

  expect(await code).toBe(1)
  expect(String(stderr.read())).toContain('has waited 60 min for the reader of its output')
  expect(member.logs.warn.join()).toContain('has not read the response for 3600 s')
})
