/** Follows docs/guide/storage-and-transport.md with real processes. */

import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { build } from 'esbuild'
import { connect } from 'quorate-raft/client'
import { map } from 'quorate-raft/machines'
import { expect, onTestFailed, onTestFinished, test } from 'vitest'
import { runCommand } from '../../../test/support/command.ts'
import { TestCa } from '../../../tools/support/certificates.ts'
import { freePorts } from '../../../tools/support/ports.ts'
import { TestProcess } from '../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { pollOptions } from '../../test/service.ts'

const names = ['a', 'b', 'c']

async function setUp() {
  const root = temporaryDirectory()
  const example = resolve('examples/custom-storage')
  // A bundle restarts much faster than the TypeScript sources.
  await build({
    entryPoints: ['main.ts', 'offline.ts', 'test/member-process.ts'].map((file) => join(example, file)),
    outdir: root,
    entryNames: '[name]',
    outExtension: { '.js': '.mjs' },
    bundle: true,
    platform: 'node',
    format: 'esm',
  })

  const endpoints = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const MEMBERS = JSON.stringify(Object.fromEntries(names.map((name, i) => [name, endpoints[i]])))
  const runs: TestProcess[] = []
  onTestFinished(async () => void (await Promise.all(runs.map((run) => run.kill()))))
  onTestFailed(() => console.error(runs.map(({ output }) => output).join('\n')))
  function node(program: string, args: readonly string[] = [], env: NodeJS.ProcessEnv = {}): TestProcess {
    const run = new TestProcess([join(root, program), ...args], {
      cwd: root,
      env: { DATA: root, MEMBERS, ...env },
    })
    runs.push(run)
    return run
  }
  return { root, endpoints, node }
}

test('one command starts a cluster that the status shows, and that keeps its data', async () => {
  const { endpoints, node } = await setUp()
  const quorate = async (line: string) =>
    (await runCommand(line.split(' '), { env: { QUORATE_ENDPOINTS: endpoints[0]! } })).out

  for (const isFirst of [true, false]) {
    const cluster = node('main.mjs')
    await expect.poll(() => quorate('status'), pollOptions).toMatch(/^HEALTHY.* of 1 voter/)
    if (isFirst) await quorate('map set flags dark-mode true')
    expect(await quorate('map get flags dark-mode')).toBe('true\n')
    expect(await cluster.kill('SIGTERM')).toBe(0)
  }
})

test('an empty DATA selects the default folder', async () => {
  const { root, node } = await setUp()
  const cluster = node('main.mjs', [], { DATA: '' })
  await expect.poll(() => cluster.output.match(/has started/g)?.length, pollOptions).toBe(3)
  expect(await cluster.kill('SIGTERM')).toBe(0)
  expect(existsSync(join(root, '.data/custom-storage/a'))).toBe(true)
  const inspection = await node('offline.mjs', ['inspect', 'a'], { DATA: '' }).result()
  expect(inspection).toMatchObject({ code: 0 })
})

test('a cluster with TLS keeps every acknowledged write through kills, repairs and a recovery', async () => {
  const { root, endpoints, node } = await setUp()
  const authority = await TestCa.create()
  async function issue(scheme: string, name: string) {
    const pem = await authority.issue(`URI:${scheme}://quorate/${name}`)
    const save = (part: 'ca' | 'cert' | 'key'): string => {
      writeFileSync(join(root, `${name}.${part}`), String(pem[part]))
      return join(root, `${name}.${part}`)
    }
    return { ca: save('ca'), cert: save('cert'), key: save('key') }
  }

  const running = new Map<string, TestProcess>()
  async function start(...some: string[]): Promise<void> {
    for (const NAME of some) {
      const TLS = JSON.stringify(await issue('quorate', NAME))
      running.set(NAME, node('member-process.mjs', [], { NAME, TLS }))
    }
  }
  const kill = (...some: string[]) => Promise.all(some.map((name) => running.get(name)!.kill()))
  let moves = 0
  function moveAside(...some: string[]): void {
    for (const name of some) renameSync(join(root, name), join(root, `${name}.old-${++moves}`))
  }
  async function offline(...args: string[]): Promise<string> {
    const { code, out, error } = await node('offline.mjs', args).result()
    expect(code, error).toBe(0)
    return out
  }

  const { ca, cert, key } = await issue('quorate-admin', 'ann')
  const env = { QUORATE_ENDPOINTS: endpoints.join(), QUORATE_CA: ca, QUORATE_CERT: cert, QUORATE_KEY: key }
  const quorate = (...args: string[]) => runCommand(args, { env })
  const untilStatus = (pattern: RegExp) =>
    expect.poll(async () => (await quorate('status')).out, { ...pollOptions, interval: 200 }).toMatch(pattern)
  const untilHealthy = () => untilStatus(/^HEALTHY.* of 1 voter/)

  const tls = await issue('quorate-client', 'writer')
  const machines = { values: map<number>(), flags: map<boolean>() }
  const connectWriter = () => connect({ endpoints, tls, machines, logger: false, timeoutMs: 60_000 })
  const acknowledged: string[] = []
  async function expectAllWrites(): Promise<void> {
    await using client = await connectWriter()
    const { entries } = await client.machines.values.list({ limit: 10_000 })
    expect(entries.map(([one]) => one)).toEqual(expect.arrayContaining(acknowledged))
  }

  await start(...names)
  await untilHealthy()
  {
    await using client = await connectWriter()
    await expect(client.machines.flags.set('x', true)).rejects.toMatchObject({
      code: 'ERR_PERMISSION_DENIED',
    })
    const writing = new AbortController()
    const writer = (async () => {
      for (let i = 0; !writing.signal.aborted; i++) {
        await client.machines.values.set(`key-${i}`, i)
        acknowledged.push(`key-${i}`)
        await setTimeout(10)
      }
    })()
    async function awaitProgress(): Promise<void> {
      const target = acknowledged.length + 20
      await Promise.race([
        writer,
        expect.poll(() => acknowledged.length, pollOptions).toBeGreaterThan(target),
      ])
    }

    // Kill the leader, and then all members.
    await awaitProgress()
    const { leader } = JSON.parse((await quorate('status', '--json')).out) as { leader: string }
    await kill(leader)
    await awaitProgress()
    await kill(...names)
    await start(...names)
    await awaitProgress()

    // Replace a storage.
    await untilHealthy()
    await kill('b')
    moveAside('b')
    await start('b')
    await untilHealthy()

    // Remove a member.
    expect(await quorate('member', 'remove', 'c', '--yes')).toMatchObject({ code: 0 })
    await kill('c')
    await awaitProgress()
    writing.abort()
    await writer
  }
  const backup = join(root, 'app.backup')
  expect(await quorate('backup', backup)).toMatchObject({ code: 0 })

  // Recover from a lost quorum. With two voters, each has every acknowledged write.
  await kill('b')
  await untilStatus(/quorum is lost[^]*recoverCluster/)
  await kill('a')
  expect(await offline('inspect', 'a')).toMatch(/^last entry: term [1-9]/)
  expect(await offline('recover', 'a')).toBe('Recovered a\n')
  moveAside('b', 'c')
  await start('a')
  await expectAllWrites()
  await start('b', 'c')
  await untilHealthy()

  // Restore the backup.
  await kill(...names)
  moveAside(...names)
  expect(await offline('restore', 'b', backup)).toBe('Restored b\n')
  await start('b')
  await expectAllWrites()
  await start('a', 'c')
  await untilHealthy()
})
