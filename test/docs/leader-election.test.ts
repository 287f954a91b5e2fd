/** Runs the code of the recipe for leader election, on a virtual clock and as real processes. */

import * as events from 'node:events'
import { getEventListeners } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { compileFunction } from 'node:vm'
import { transformSync } from 'esbuild'
import * as clusterExports from 'quorate-raft/cluster'
import * as machineExports from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { guidePorts } from '../support/ports.ts'
import type { TestProcess } from '../support/processes.ts'
import { cluster as processes, useProject } from './project.ts'
import { snippets } from './snippets.ts'

interface Leadership {
  readonly token: number
  readonly signal: AbortSignal
}
type Lead = (leadership: Leadership) => unknown
type Sleep = (ms: number, value: null, options: { signal: AbortSignal }) => Promise<void>
type ElectionClass = new (
  locks: machineExports.LocksClient,
  name: unknown,
) => { isLeader(): boolean; run(stop: AbortSignal, lead?: Lead): Promise<void> }

const roles = ['member', 'client'] as const
const codeOf = (name: string): string => snippets.find(({ file }) => file === `docs/recipes/${name}`)!.code

/** Evaluates election.ts with another timer and another console. */
function loadElection(setTimeout: Sleep, error: (...args: unknown[]) => void): ElectionClass {
  const modules: Record<string, unknown> = {
    'node:events': events,
    'node:timers/promises': { setTimeout },
    'quorate-raft/cluster': clusterExports,
    'quorate-raft/machines': machineExports,
  }
  const { code } = transformSync(codeOf('election.ts'), { loader: 'ts', format: 'cjs' })
  const module = { exports: {} as { Election: ElectionClass } }
  const evaluate = compileFunction(code, ['module', 'require', 'console']) as (...args: unknown[]) => void
  evaluate(module, (name: string) => modules[name], { error })
  return module.exports.Election
}

describe.each(roles)('in a %s, on a virtual clock', (role) => {
  async function setUp() {
    const cluster = await startTestCluster({ seed: 1, machines: { locks: machineExports.locks() } })
    onTestFinished(() => cluster.stop())
    const sleep: Sleep = (ms, _, { signal }) =>
      new Promise((resolve, reject) => {
        signal.throwIfAborted()
        const abort = (): void => reject(new Error('aborted', { cause: signal.reason }))
        signal.addEventListener('abort', abort, { once: true })
        void cluster.advance(ms).then(() => {
          signal.removeEventListener('abort', abort)
          return resolve()
        })
      })
    const errors: string[] = []
    const Election = loadElection(sleep, (...args) => errors.push(args.join(' ')))
    const work: Lead = ({ signal }) => sleep(3_600_000, null, { signal })
    const granted: Leadership[] = []
    let overlaps = 0
    let count = 0

    /** Starts an instance, and gives it the time to request the lock. */
    async function start(lead = work, lockName: unknown = 'leader') {
      const node = cluster.nodes[count++]!
      const client = role === 'client' ? await cluster.connect() : null
      const election = new Election((client ?? node).machines.locks, lockName)
      const stop = new AbortController()
      const instance = {
        name: client === null ? node.name : `client-${count}`,
        stop,
        tokens: [] as number[],
        outcome: 'pending' as unknown,
        isLeader: () => election.isLeader(),
        close: (options?: { timeoutMs: number }) => client?.close(options) ?? node.stop(options),
      }
      void election
        .run(stop.signal, (leadership) => {
          overlaps += granted.filter(({ signal }) => !signal.aborted).length
          granted.push(leadership)
          instance.tokens.push(leadership.token)
          return lead(leadership)
        })
        .then(
          () => (instance.outcome = 'resolved'),
          (error: unknown) => (instance.outcome = error),
        )
      await cluster.advance(300)
      return instance
    }

    onTestFinished(() => {
      const tokens = granted.map(({ token }) => token)
      expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => a - b))
      expect(overlaps).toBe(0)
    })
    return { cluster, start, errors, granted }
  }

  test('another instance takes over after a kill', async () => {
    const { cluster, start } = await setUp()
    const [first, second] = [await start(), await start()]
    expect([first.isLeader(), second.isLeader()]).toEqual([true, false])

    cluster.network.isolate(first.name)
    await first.close({ timeoutMs: 0 })
    await cluster.advance(5000)
    expect(second.isLeader()).toBe(false)
    await cluster.advance(15_000)
    expect(second.isLeader()).toBe(true)
  })

  test('a leader that is cut off ends before its successor starts, and takes part again', async () => {
    const { cluster, start, errors } = await setUp()
    const [first, second] = [await start(), await start()]
    cluster.network.isolate(first.name)
    await cluster.advance(30_000)
    expect([first.isLeader(), second.isLeader()]).toEqual([false, true])
    expect(errors).toEqual([expect.stringContaining('Lost the lock')])

    cluster.network.heal()
    second.stop.abort()
    await cluster.advance(15_000)
    expect([first.isLeader(), second.isLeader()]).toEqual([true, false])
  })

  test('a callback that throws is logged, and retried once a second', async () => {
    // This error would end the election if it came from the request for the lock.
    const thrown = new clusterExports.RefusedError('stopped', 'Another node has stopped')
    const { cluster, start, errors } = await setUp()
    const first = await start(() => Promise.reject(thrown))
    await cluster.advance(20_000)
    expect(first.tokens.length).toBeGreaterThan(15)
    expect(first.tokens.length).toBeLessThanOrEqual(21)
    expect(errors).toHaveLength(first.tokens.length)
    expect(getEventListeners(first.stop.signal, 'abort').length).toBeLessThanOrEqual(2)

    const second = await start()
    expect([first.isLeader(), second.isLeader()]).toEqual([false, true])
  })

  test('an instance whose callback returns remains the leader', async () => {
    const { cluster, start } = await setUp()
    const [first, second] = [await start(() => {}), await start()]
    await cluster.advance(30_000)
    expect([first.isLeader(), first.tokens.length, second.tokens.length]).toEqual([true, 1, 0])

    first.stop.abort()
    await cluster.advance(300)
    expect([first.outcome, second.isLeader()]).toEqual(['resolved', true])
  })

  test('a shutdown keeps the lock until the callback has finished, and logs its failure', async () => {
    const { cluster, start, errors } = await setUp()
    const first = await start(async () => {
      await cluster.advance(30_000)
      throw new Error('the cleanup has failed')
    })
    const second = await start()
    first.stop.abort()
    await cluster.advance(20_000)
    expect([first.outcome, first.isLeader(), second.isLeader()]).toEqual(['pending', false, false])

    await cluster.advance(10_000)
    expect([first.outcome, second.isLeader()]).toEqual(['resolved', true])
    expect(errors).toEqual([expect.stringContaining('the cleanup has failed')])
  })

  test('a callback that ignores a lost lock does not run twice at once', async () => {
    const { cluster, start } = await setUp()
    const first = await start(() => cluster.advance(60_000))
    await cluster.nodes[2]!.machines.locks.forceRelease('leader')
    await cluster.advance(50_000)
    expect([first.isLeader(), first.tokens.length]).toEqual([false, 1])
    await cluster.advance(15_000)
    expect([first.isLeader(), first.tokens.length]).toEqual([true, 2])
  })

  describe.each(['leading', 'waiting for the lock', 'in the delay'])('while an instance is %s', (state) => {
    test.each(['the signal', 'a stop'])('%s ends its election', async (cause) => {
      const { cluster, start, errors } = await setUp()
      if (state === 'waiting for the lock') await start()
      const instance = await start(state === 'in the delay' ? () => Promise.reject(new Error()) : undefined)
      const calls = instance.tokens.length
      errors.length = 0

      if (cause === 'the signal') instance.stop.abort()
      else await instance.close()
      await cluster.advance(cause === 'the signal' ? 200 : 1500)
      expect([instance.outcome, instance.isLeader()]).toEqual(['resolved', false])
      expect([instance.tokens.length, errors]).toEqual([calls, []])
      expect(getEventListeners(instance.stop.signal, 'abort')).toEqual([])
      const { held, pending } = await cluster.nodes.at(-1)!.machines.locks.query()
      expect([held.length, pending.length]).toEqual([state === 'waiting for the lock' ? 1 : 0, 0])
    })
  })

  test('an invalid name is not retried', async () => {
    const { start } = await setUp()
    expect((await start(undefined, 7)).outcome).toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
  })

  if (role === 'member')
    test('the election rejects once its member is removed', async () => {
      const { cluster, start } = await setUp()
      const first = await start()
      await cluster.nodes[1]!.changeMembership({ remove: first.name })
      await cluster.advance(15_000)
      expect(first.outcome).toMatchObject({ reason: 'removed' })
    })
})

const ports = await guidePorts()

// The shorter lease only saves time. No assertion depends on a leader keeping its lock.
const project = useProject((code) =>
  ports.substitute(code).replace('const ttlMs = 10_000', 'const ttlMs = 3000'),
)

/** The first leader pauses itself, so that it calls `isLeader()` after the pause before any timer has run. */
const pauseFirstLeader = String.raw`
  import * as fs from 'node:fs'
  console.log('started')
  setInterval(() => {
    if (fs.existsSync('paused') || !election.isLeader()) return
    fs.writeFileSync('paused', '')
    fs.writeSync(1, 'pausing\n')
    process.kill(process.pid, 'SIGSTOP')
    fs.writeSync(1, 'after the pause: ' + election.isLeader() + '\n')
  }, 20).unref()
`

function lastToken({ stdout }: TestProcess): number {
  return Number([...stdout.matchAll(/working with token (\d+)\n/g)].at(-1)?.[1] ?? 0)
}

test.each(roles)('the program for a %s survives a pause and a kill, and exits on a signal', async (role) => {
  const directory = join(project, 'docs/recipes')
  for (const name of ['data', 'paused']) rmSync(join(directory, name), { recursive: true, force: true })
  const programOf = (name: string): string => ports.substitute(codeOf(`leader-${name}.ts`))
  const names = ['a', 'b', 'c']
  if (role === 'client') {
    // These members elect a leader of their own, under another name.
    writeFileSync(join(directory, 'server.ts'), programOf('member').replace("'consumer'", "'other'"))
    const members = processes('server.ts', directory, names)
    members.start(0, 1, 2)
    await vi.waitFor(() => expect(members.all.some(lastToken)).toBe(true), 60_000)
  }
  const program = programOf(role).replace('await election.run(', `${pauseFirstLeader}\n$&`)
  writeFileSync(join(directory, `paused-${role}.ts`), program)
  const instances = processes(`paused-${role}.ts`, directory, names)
  instances.start(0, 1, 2)
  const find = (matches: (instance: TestProcess) => boolean): Promise<TestProcess> =>
    vi.waitUntil(() => instances.all.find(matches), 60_000)

  const paused = await find(({ stdout }) => stdout.includes('pausing'))
  const successor = await find((instance) => lastToken(instance) > lastToken(paused))
  paused.resume()
  await find(({ stdout }) => stdout.includes('after the pause'))
  expect(paused.stdout).toContain('after the pause: false')

  await successor.kill()
  await find((instance) => lastToken(instance) > lastToken(successor))

  for (const instance of instances.all.filter(({ wasKilled }) => !wasKilled)) {
    await vi.waitFor(() => expect(instance.stdout).toContain('started'), 60_000)
    expect(await instance.kill('SIGTERM')).toBe(0)
    expect(instance.stderr).not.toContain('has failed:')
  }
})
