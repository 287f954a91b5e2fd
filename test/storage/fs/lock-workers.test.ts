/** The directory lock with real worker threads. The bundled program has its own copy of the module. */

import { pbkdf2 } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, constants, openSync, readdirSync, readSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Worker, type WorkerOptions } from 'node:worker_threads'
import { describe, expect, onTestFinished, test } from 'vitest'
import { readEnvironment } from '../../../src/storage/fs/lock-holder.ts'
import { lockDirectory } from '../../../src/storage/fs/lock.ts'
import { execFileSync } from '../../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { bundleProgram } from '../../support/bundle.ts'
import { until } from '../../support/recorder.ts'
import type { LockTask } from './lock-process.ts'

const program = bundleProgram(new URL('lock-process.ts', import.meta.url))
const isLinux = process.platform === 'linux'
const deaths = ['terminate', 'an uncaught exception', 'process.exit', 'an empty event loop']

async function startWorker(task: LockTask, options: WorkerOptions = {}) {
  const worker = new Worker(program, { ...options, workerData: task })
  onTestFinished(async () => void (await worker.terminate()))
  const exited = new Promise((resolve) => worker.on('error', () => {}).on('exit', resolve))
  const next = async (): Promise<string> => ((await once(worker, 'message')) as [string])[0]
  const end = async (how: string): Promise<void> => {
    if (how === 'terminate') void worker.terminate()
    else worker.postMessage(how, [])
    await exited
  }
  return { outcome: await next(), next, end }
}

function lockHere({ directory, hasProc }: LockTask): void {
  const noProc = { bootId: null, pidNamespace: null }
  lockDirectory(directory, { ...readEnvironment(directory), ...(hasProc ? {} : noProc) }).release()
}

function lockInProcess(task: LockTask): string {
  return execFileSync(process.execPath, [program, JSON.stringify(task)], { encoding: 'utf8' })
}

function openBarrier(barrier: Int32Array): void {
  Atomics.store(barrier, 0, 1)
  Atomics.notify(barrier, 0)
}

/** Keeps the four threads of the pool busy for a moment, so that the next call has to wait for its turn. */
function occupyThreadPool(): void {
  for (let thread = 0; thread < 4; thread++) pbkdf2('', '', 500_000, 32, 'sha256', () => {})
}

/** Reads from a non-blocking descriptor, and returns whether a byte was available. */
function tryReadByte(descriptor: number): boolean {
  try {
    return readSync(descriptor, Buffer.alloc(1)) === 1
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return false
    throw error
  }
}

describe.each(isLinux ? [true, false] : [false])('with /proc: %s', (hasProc) => {
  test.each(deaths)('this process takes over from a worker that ended by %s', async (how) => {
    const task = { directory: temporaryDirectory(), hasProc }
    const first = await startWorker(task)
    expect(first.outcome).toBe('acquired')
    expect(() => lockHere(task)).toThrow(/locked by a worker thread of this process/)
    await first.end(how)
    const second = await startWorker(task)
    expect(second.outcome).toBe('acquired')
    expect((await startWorker(task)).outcome).toMatch(/locked by a worker thread of this process/)
    await second.end(how)
    lockHere(task)
    expect(readdirSync(task.directory)).toEqual([])
  })

  test('at most one of several workers takes over from a dead one', async () => {
    const directory = temporaryDirectory()
    await (await startWorker({ directory, hasProc })).end('terminate')
    let takeovers = 0
    for (let round = 0; round < 5; round++) {
      const barrier = new Int32Array(new SharedArrayBuffer(4))
      const racers = await Promise.all([1, 2, 3].map(() => startWorker({ directory, hasProc, barrier })))
      const outcomes = Promise.all(racers.map(({ next }) => next()))
      openBarrier(barrier)
      const losers = (await outcomes).filter((outcome) => outcome !== 'acquired')
      expect(losers.length).toBeGreaterThanOrEqual(2)
      for (const message of losers) expect(message).toMatch(/is locked by|is acquiring/)
      takeovers += racers.length - losers.length
      await Promise.all(racers.map(({ end }) => end('terminate')))
    }
    expect(takeovers).toBeGreaterThan(0)
  })

  test('a terminated worker keeps the lock while a file system call is in flight', async ({ skip }) => {
    skip(!isLinux, 'requires mkfifo and the probe socket')
    const task = { directory: temporaryDirectory(), hasProc }
    const fifo = join(temporaryDirectory(), 'fifo')
    execFileSync('mkfifo', [fifo])

    const reader = openSync(fifo, constants.O_RDONLY | constants.O_NONBLOCK)
    let ended: Promise<void>
    try {
      // Loading a worker needs the thread pool too, so the pool becomes busy only afterward.
      const barrier = new Int32Array(new SharedArrayBuffer(4))
      const worker = await startWorker({ ...task, fifo, barrier })
      occupyThreadPool()
      openBarrier(barrier)
      expect(await worker.next()).toBe('acquired')

      // Terminating a worker cancels a call that the thread pool has not begun yet.
      await until(() => tryReadByte(reader), 'the write to begin')
      ended = worker.end('terminate')

      const hasSocket = (): boolean => readdirSync(task.directory).some((name) => name.endsWith('.sock'))
      await until(() => !hasSocket(), 'the worker to close its socket')
      expect((await startWorker(task)).outcome).toMatch(/locked by a worker thread/)
    } finally {
      // Without a reader, the write ends.
      closeSync(reader)
    }

    await ended
    lockHere(task)
  })
})

describe.skipIf(!isLinux)('another process (requires /proc)', () => {
  test.each(deaths)('takes over from a worker that ended by %s', async (how) => {
    const task = { directory: temporaryDirectory(), hasProc: true }
    const worker = await startWorker(task, { trackUnmanagedFds: false })
    expect(lockInProcess(task)).toContain(`locked by a worker thread of process ${process.pid}`)
    await worker.end(how)
    expect(lockInProcess(task)).toBe('acquired')
  })

  test('takes over from a dead container, although its own preloads fail in a worker', () => {
    const directory = temporaryDirectory()
    const container = { pidNamespace: 'pid:[2]', pid: 1, startTime: null, hasProbe: true, token: 'x' }
    writeFileSync(join(directory, 'LOCK.1'), JSON.stringify({ ...readEnvironment(directory), ...container }))

    // A worker cannot change the directory.
    const preload = join(temporaryDirectory(), 'preload.cjs')
    writeFileSync(preload, 'process.chdir(__dirname)')
    const args = ['--require', preload, program, JSON.stringify({ directory, hasProc: true })]
    const env = { ...process.env, NODE_OPTIONS: `--require "${preload}"` }
    expect(execFileSync(process.execPath, args, { encoding: 'utf8', env })).toBe('acquired')
  })
})

test('without /proc, another process cannot check a worker, and says how to remove the lock', async () => {
  const task = { directory: temporaryDirectory(), hasProc: false }
  await startWorker(task)
  expect(lockInProcess(task)).toMatch(/cannot be checked from here.*delete the lock file/)
})

test('a second copy of the module in the same thread is refused', () => {
  const directory = temporaryDirectory()
  const copies = `for (const copy of [1, 2]) await import(${JSON.stringify(pathToFileURL(program))} + '?' + copy)`
  const args = ['--input-type=module', '-e', copies, '_', JSON.stringify({ directory, hasProc: isLinux })]
  const output = execFileSync(process.execPath, args, { encoding: 'utf8' })
  expect(output).toMatch(/^acquiredThe directory is locked by this process/)
})
