import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import packageJson from '../../../../../package.json' with { type: 'json' }
import { freeBasePort } from '../../../../../tools/support/ports.ts'
import { TestProcess } from '../../../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../../../tools/support/temporary.ts'
import { fetchStatus } from '../../client.ts'
import { bundle, eventually, expectExit, run, stubServer, TestCluster } from '../support/cluster.ts'
import { nodeStatus } from '../support/node-status.ts'

test.each([
  ['unknown', "unknown command 'unknown'"],
  ['get', "missing required argument 'key'"],
  ['get a --unknown', "unknown option '--unknown'"],
  ['get a --endpoints here', 'Expected an address'],
  ['get a --endpoints 127.0.0.1:1', 'To start a cluster'],
  ['put a b --if-absent --if-version 1', 'cannot be used with'],
  ['up --leases --faults', "'--leases' cannot be used with option '--faults'"],
  ['up --nodes 0', 'Expected an integer from 1 to 9'],
  ['start --name a --members a=127.0.0.1:1,a=127.0.0.1:2 --data x', 'A name is listed twice'],
  ['start --name a --tls-ca ca.crt --data x', '--tls-ca, --tls-cert and --tls-key must be used together'],
  ['start --name a --advertise-http 0.0.0.0:1 --data x', 'clients cannot connect to 0.0.0.0:1'],
  ['get a --keys-only', '--keys-only and --limit require --prefix'],
])('"%s" exits with 2', async (commandLine, message) => {
  expectExit(await run(...commandLine.split(' ')), 2, message)
})

test.each([
  ['--version', `${packageJson.version}\n`],
  ['help get', /^Usage: kv get [^]*--endpoints[^]*--prefix/],
])('"%s" prints information', async (commandLine, pattern) => {
  expectExit(await run(...commandLine.split(' ')), 0, pattern)
})

describe('start', () => {
  test('exits with 2 if the Raft port or the data directory is in use', async () => {
    const cluster = await TestCluster.start(1, 1)
    const args = [...cluster.startArgs(1), '--http', cluster.httpAddress(2)]
    expectExit(await run(...args), 2, 'ERR_WAL_LOCKED')
    expectExit(await run(...args, '--data', temporaryDirectory()), 2, 'ERR_TRANSPORT_LISTEN')
    await cluster.ready(1)
  })

  test('does not join if the HTTP port is in use', async () => {
    const cluster = await TestCluster.start(1, 1)
    const result = await run(...cluster.startArgs(2), '--http', cluster.httpAddress(1))
    expectExit(result, 2, `already in use ${cluster.httpAddress(1)}`)
    expect((await cluster.request(1, 'GET', '/members')).json['members']).toHaveLength(1)
  })

  test('requires a secret off loopback', async () => {
    const cluster = await TestCluster.create(1)
    expectExit(await run(...cluster.startArgs(1), '--listen=0.0.0.0:1'), 2, 'Set QUORATE_SECRET')
  })

  test('admits only a node with the same secret, from the environment or a file', async () => {
    const cluster = await TestCluster.create(1, 1)
    cluster.env = { QUORATE_SECRET: 'a'.repeat(32) }
    await cluster.startAll()
    cluster.env = {}
    const file = join(temporaryDirectory(), 'secret')
    writeFileSync(file, 'b'.repeat(32))
    expectExit(await run(...cluster.startArgs(2), '--secret-file', file), 2, 'ERR_JOIN')
    writeFileSync(file, `${'a'.repeat(32)}\n`)
    cluster.startNode(2, '--secret-file', file)
    await cluster.ready(2)
  })

  test('stops on SIGTERM while it cannot join', async () => {
    const node = (await TestCluster.create(1, 1)).startNode(2)
    await eventually(() => node.output.includes('cannot join the cluster yet'))
    expect(await node.kill('SIGTERM')).toBe(0)
  })

  test("shuts down when npm's shell is terminated", async () => {
    const cluster = await TestCluster.create(1)
    const shell = new TestProcess([bundle, ...cluster.startArgs(1)], {
      commandPrefix: ['sh', '-c', '"$@"; true', 'sh'],
      env: { npm_lifecycle_event: 'kv' },
      detached: true,
    })
    onTestFinished(() => {
      if (!shell.child.stdout.readableEnded) process.kill(-shell.child.pid!, 'SIGKILL')
    })
    await cluster.ready(1)
    await shell.kill('SIGTERM')
    expect(shell.stdout).toContain('node n1 stopped')
  })
})

describe('up', () => {
  const upArgs = (port: number) => ['up', '--nodes=2', `--port=${port}`, `--data=${temporaryDirectory()}`]

  function startUp(port: number, env: NodeJS.ProcessEnv = {}): TestProcess {
    const up = new TestProcess([bundle, ...upArgs(port)], { env })
    onTestFinished(async () => void (await up.kill()))
    return up
  }

  const prints = (up: TestProcess, text: string): Promise<void> =>
    eventually(
      () => up.output.includes(text),
      () => up.output,
    )

  /** Returns an environment in which n2 takes two seconds longer to load, as on a busy machine. */
  function withSlowN2(): NodeJS.ProcessEnv {
    const file = join(temporaryDirectory(), 'preload.cjs')
    writeFileSync(
      file,
      `if (process.argv.includes('--name=n2')) {
        console.log('n2 is loading')
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000)
      }`,
    )
    return { NODE_OPTIONS: `--require ${JSON.stringify(file)}` }
  }

  test.each([
    ['SIGINT', 0],
    ['SIGKILL', null],
  ] as const)('runs a cluster and leaves no node running after %s', async (signal, exitCode) => {
    const port = await freeBasePort(3)
    const up = startUp(port)
    const endpoints = `127.0.0.1:${port},127.0.0.1:${port + 1}`
    await prints(up, 'The cluster is ready')
    expect((await run('put', 'a', '1', '--endpoints', endpoints)).code).toBe(0)
    expect(up.output).toContain('There is no dashboard, because a bundled build does not include it.')
    expect(up.output).toContain(`Pass --endpoints ${endpoints} `)
    expect(await up.kill(signal)).toBe(exitCode)
    for (const id of [1, 2]) {
      await eventually(
        async () => (await fetchStatus({ host: '127.0.0.1', port: port + id - 1 }, 5000)) === null,
      )
    }
  })

  test('prints warnings about a missing node only once the cluster has been ready', async () => {
    const port = await freeBasePort(3)
    const up = startUp(port, withSlowN2())
    await prints(up, 'The cluster is ready')
    expect(up.output).not.toMatch(/ECONNREFUSED|not a member/)

    const { pid } = (await fetchStatus({ host: '127.0.0.1', port: port + 1 }, 30_000))!
    process.kill(pid, 'SIGKILL')
    await prints(up, 'node n2 exited with SIGKILL')
    await prints(up, 'node n1: no leader for')
  })

  test('exits with 0 after Ctrl-C while a node is loading', async () => {
    const up = startUp(await freeBasePort(3), withSlowN2())
    await prints(up, 'n2 is loading')
    expect(await up.kill('SIGINT'), up.output).toBe(0)
    expect(up.output).not.toMatch(/exited with|is ready/)
  })

  test('exits with 2 if a node cannot start, although a ready node of another cluster has its port', async () => {
    const port = await freeBasePort(3)
    for (const id of [1, 2]) await stubServer({ '/status': [200, nodeStatus(id)] }, port + id - 1)
    const result = await run(...upArgs(port))
    expectExit(result, 2, 'node n1 cannot start: listen EADDRINUSE')
    expect(result.output).not.toContain('is ready')
  })

  test.each([
    ['HTTP', 0],
    ['Raft', 1000],
  ])('mentions --port if the first %s port is in use', async (_, offset) => {
    const port = await freeBasePort(3)
    await stubServer({}, port + offset)
    expectExit(await run(...upArgs(port)), 2, new RegExp(`:${port + offset} is in use.* --port\\.$`, 'm'))
  })

  test('prints commands that write a key, resume the cluster and read the key', async ({ skip }) => {
    skip(process.platform === 'win32', 'requires sh')
    const directory = join(temporaryDirectory(), "user's $files")
    const tokenFile = join(directory, 'token')
    mkdirSync(directory)
    writeFileSync(tokenFile, 't'.repeat(16))

    /** Runs a printed command in a shell, with the bundle in place of the npm script. */
    function runInShell(line: string): TestProcess {
      const script = line.replace(/^ *npm run (-s )?kv --/, () => 'exec "$0" "$1"')
      const shell = new TestProcess(['-c', script, process.execPath, bundle], { runtime: 'sh' })
      onTestFinished(async () => void (await shell.kill()))
      return shell
    }

    const args = ['up', '--nodes=2', `--port=${await freeBasePort(3)}`, '--token-file', tokenFile]
    const first = new TestProcess([bundle, ...args], { env: { TMPDIR: directory } })
    onTestFinished(async () => void (await first.kill()))
    await prints(first, 'npm run kv -- up')
    const [put = '', get = '', resume = ''] = first.stdout.match(/^ {2}npm run .+/gm)!
    expect(await runInShell(put).exited).toBe(0)
    await first.kill('SIGINT')
    expect(first.stdout.trimEnd().split('\n').slice(-2)).toEqual([
      expect.stringContaining('To resume'),
      resume,
    ])

    const second = runInShell(resume)
    await prints(second, resume)
    expect(await runInShell(get).result()).toMatchObject({ code: 0, out: 'hello' })
    await second.kill('SIGINT')
  })
})
