/** The output of the commands for maps meets a full disk, a closed pipe and a reader that pauses. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { type MachineNode, map } from 'quorate-raft/machines'
import { expect, onTestFinished, test, vi } from 'vitest'
import { CommandError } from '../../../src/cli/errors.ts'
import { printPages } from '../../../src/cli/map/output.ts'
import { run } from '../../../src/cli/run.ts'
import { Terminal } from '../../../src/cli/terminal.ts'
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

test('a paused reader holds nothing on the member, and gets everything later', async () => {
  // This is more than the buffers of a connection hold.
  const member = await start(30)
  const env = { QUORATE_ENDPOINTS: member.address, QUORATE_TIMEOUT: '30' }
  for (const [i, command] of ['export', 'list', 'history'].entries()) {
    const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()]
    const code = run(['map', command, 'm'], { stdin, stdout, stderr, env }, new AbortController().signal)
    const finished = () => member.logs.info.filter((line) => line.includes('succeeded: readMachine'))
    await vi.waitFor(() => expect(finished()).toHaveLength(i + 1), 30_000)
    await vi.waitFor(() => expect(stdout.writableLength).toBeGreaterThan(1.4e7), 30_000)
    expect(stdout.writableNeedDrain).toBe(true)
    // A note must follow the output, which may share its pipe.
    expect(stderr.readableLength).toBe(0)

    const output = text(stdout)
    expect(await code).toBe(0)
    stdout.end()
    expect((await output).match(/k\d+/g)).toHaveLength(30)
  }
})

test('if a blocking output has cost the connection, the error names that cause', async () => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => clock.mockRestore())
  const stdout = { write: () => clock.mockReturnValue(120_000) }
  const terminal = new Terminal({ stdout } as never, new AbortController().signal)
  function* pages() {
    yield ['line']
    throw new CommandError('ERR_TRANSPORT_REQUEST_FAILED', 'The connection failed')
  }
  await expect(printPages(pages(), terminal, (page) => page)).rejects.toThrow(
    'has waited 2 min for the reader',
  )
})
