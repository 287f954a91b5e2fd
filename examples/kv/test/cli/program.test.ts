import { spawn } from 'node:child_process'
import { text } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import { pageAddress } from '../../../visualizer/url.ts'
import { fetchStatus } from '../../client.ts'
import {
  bundle,
  eventually,
  expectExit,
  randomBasePort,
  run,
  stubServer,
  temporaryDirectory,
  TestCluster,
  TestProcess,
} from '../support/cluster.ts'

test.each([
  ['unknown', "unknown command 'unknown'"],
  ['get', "missing required argument 'key'"],
  ['get a --unknown', "unknown option '--unknown'"],
  ['get a --at here', 'Expected an address'],
  ['get a --at 127.0.0.1:1', 'To start a cluster'],
  ['put a b --if-absent --if-version 1', 'cannot be used with'],
  ['up --nodes 0', 'Expected an integer from 1 to 9'],
  ['start --id 2 --peers 1=127.0.0.1:1 --data x', '--peers must include node 2'],
  ['members rename 1', 'too many arguments'],
])('"%s" exits with 2', async (commandLine, message) => {
  expectExit(await run(...commandLine.split(' ')), 2, message)
})

describe('start', () => {
  test('exits with 2 if the Raft port or the data directory is in use', async () => {
    const cluster = await TestCluster.start(1)
    expectExit(await run(...cluster.startArgs(1)), 2, 'ERR_WAL_LOCKED')
    expectExit(await run(...cluster.startArgs(1), '--data', temporaryDirectory()), 2, 'ERR_TRANSPORT_LISTEN')
    await cluster.ready(1)
  })

  test('exits with 2 if the default HTTP port, 8000 + ID, is in use', async () => {
    const port = randomBasePort()
    const address = await stubServer({}, port)
    const id = port - 8000
    const args = [`--id=${id}`, `--peers=${id}=127.0.0.1:${port + 1}`, '--segment-mb=1']
    expectExit(await run('start', ...args, '--data', temporaryDirectory()), 2, `already in use ${address}`)
  })

  test("shuts down when npm's shell is terminated", async () => {
    const cluster = await TestCluster.create(1)
    const shell = spawn('sh', ['-c', '"$@"; true', 'sh', process.execPath, bundle, ...cluster.startArgs(1)], {
      env: { ...process.env, npm_lifecycle_event: 'kv' },
      detached: true,
    })
    onTestFinished(() => {
      if (!shell.stdout.readableEnded) process.kill(-shell.pid!, 'SIGKILL')
    })
    const output = text(shell.stdout)
    await cluster.ready(1)
    shell.kill('SIGTERM')
    expect(await output).toContain('node 1 stopped')
  })
})

describe('up', () => {
  const upArgs = (port: number) => ['up', '--nodes=2', `--port=${port}`, `--data=${temporaryDirectory()}`]

  test.each([
    ['SIGINT', 0],
    ['SIGKILL', null],
  ] as const)('runs a cluster and leaves no node running after %s', async (signal, exitCode) => {
    const port = randomBasePort()
    const up = new TestProcess([bundle, ...upArgs(port)])
    onTestFinished(async () => void (await up.kill()))
    const endpoints = `127.0.0.1:${port + 1},127.0.0.1:${port + 2}`
    await eventually(
      async () => (await run('put', 'a', '1', '--at', endpoints)).code === 0,
      () => up.output,
    )
    expect(up.output).toContain(`${pageAddress}#live=${endpoints}`)
    expect(await up.kill(signal)).toBe(exitCode)
    for (const id of [1, 2])
      await eventually(async () => (await fetchStatus({ host: '127.0.0.1', port: port + id }, 5000)) === null)
  })

  test('exits with 2 if a node cannot start', async () => {
    const port = randomBasePort()
    await stubServer({}, port + 1)
    expectExit(await run(...upArgs(port)), 2, 'node 1 cannot start: listen EADDRINUSE')
  })
})
