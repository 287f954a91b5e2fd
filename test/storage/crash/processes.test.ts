/** Real processes on real files: killed at any moment, and with calls to the operating system that fail. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import { type WalError, WalStorage } from 'quorate/wal'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../../support/temporary.ts'
import { batchOf, entriesFrom } from '../../support/wal.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'quorate-writer-'))
const program = join(folder, 'writer.mjs')

beforeAll(() => {
  buildSync({
    absWorkingDir: root,
    entryPoints: ['test/storage/crash/writer-process.ts'],
    outfile: program,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    alias: { 'quorate/wal': join(root, 'src/storage/wal/index.ts') },
  })
})
afterAll(() => {
  rmSync(folder, { recursive: true })
})

interface Said {
  readonly lines: readonly string[]
  /** The last entry that was said to be durable. */
  readonly last: number
}

function saidIn(output: string): Said {
  const lines = output.split('\n').filter((line) => line !== '')
  return { lines, last: Math.max(0, ...lines.filter((line) => /^\d+$/.test(line)).map(Number)) }
}

/** Runs the process until it has said so many lines, and kills it. */
function runAndKill(directory: string, calls: string, disk: string, lines: number): Promise<Said> {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, [program, directory, calls, disk, '100000'])
    let output = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text
      if (output.split('\n').length > lines) child.kill('SIGKILL')
    })
    child.on('close', () => {
      resolve(saidIn(output))
    })
  })
}

function openPlain(directory: string): WalStorage {
  return WalStorage.openSync({ directory, cluster: 'crash', node: 1, segmentSize: 64 * 1024 })
}

/** May a process have numbers of its own, as in a container? */
const unshare = ['unshare', '--pid', '--fork', '--mount-proc', '--kill-child']
const canUnshare = spawnSync(unshare[0] as string, [...unshare.slice(1), 'true']).status === 0

test.runIf(canUnshare)(
  'of two containers with one host name only one has the log (needs unshare, and the right to use it)',
  async () => {
    const directory = temporaryDirectory()
    const start = (): ChildProcess =>
      spawn(unshare[0] as string, [
        ...unshare.slice(1),
        process.execPath,
        program,
        directory,
        'async',
        'plain',
        '10000000',
      ])
    const first = start()
    await once(first.stdout as Readable, 'data')
    const second = start()
    let error = ''
    second.stderr?.setEncoding('utf8').on('data', (text: string) => (error += text))
    await once(second, 'close')
    expect(error).toMatch(/ERR_WAL_LOCKED.*of another container|of another container.*ERR_WAL_LOCKED/s)
    first.kill('SIGKILL')
    await once(first, 'close')
    // It is gone, and whoever comes next has the log after a moment.
    const third = start()
    await once(third.stdout as Readable, 'data')
    third.kill('SIGKILL')
    await once(third, 'close')
  },
)

describe('a process that is killed', () => {
  test.each(['sync', 'async'])('has everything that it said was durable (%s)', async (calls) => {
    const directory = temporaryDirectory()
    let last = 0
    // Each one finds what the others have left, and their lock.
    for (const lines of [3, 20, 55]) {
      const said = await runAndKill(directory, calls, 'held', lines)
      expect(said.last).toBeGreaterThan(last)
      last = said.last
      const storage = openPlain(directory)
      expect(storage.lastIndex()).toBeGreaterThanOrEqual(last)
      const entries = storage.entries(1, storage.lastIndex() + 1, Infinity)
      expect(
        typeof entries !== 'string' &&
          entries.every((entry) => entry.type === 'EntryNormal' && entry.data?.[0] === (entry.index & 0xff)),
      ).toBe(true)
      await storage.close()
    }
  })

  test('would not, if nothing were synced: then this test sees it', async () => {
    const directory = temporaryDirectory()
    const said = await runAndKill(directory, 'sync', 'lying', 20)
    expect(said.last).toBeGreaterThan(10)
    let left: number
    try {
      left = openPlain(directory).lastIndex()
    } catch (error) {
      expect((error as WalError).code).toBe('ERR_WAL_CORRUPT')
      left = 0
    }
    expect(left).toBeLessThan(said.last)
  })
})

describe('a directory', () => {
  test('that a living process has open is refused, also within that process', async () => {
    const directory = temporaryDirectory()
    const storage = openPlain(directory)
    expect(() => openPlain(directory)).toThrow(expect.objectContaining({ code: 'ERR_WAL_LOCKED' }) as Error)
    const other = spawnSync(process.execPath, [program, directory, 'sync', 'plain', '4'], {
      encoding: 'utf8',
    })
    expect(other.stderr).toContain(`process ${process.pid}`)
    await storage.close()
    const next = openPlain(directory)
    next.append(batchOf({ entries: entriesFrom(1, 3, 1) }))
    await next.close()
  })
})

const strace = spawnSync('strace', ['-V']).status === 0

/** What opening a log writes: a manifest twice, zeros, a header and a record. */
const writesOfOpening = 5

/** How often opening a new log calls fsync. */
function syncsOfOpening(): number {
  const command = [process.execPath, program, temporaryDirectory(), 'sync', 'plain', '0']
  const { stderr } = spawnSync('strace', ['-qq', '-e', 'trace=fsync', ...command], { encoding: 'utf8' })
  return stderr.split('\n').filter((line) => line.startsWith('fsync(')).length
}

/** Runs the process with a fault in its system calls. */
function runWithFault(directory: string, calls: string, fault: string, count = 40): Said {
  const [name] = fault.split(':')
  const args = ['-f', '-qq', '-o', '/dev/null', '-e', `trace=${name}`, '-e', `inject=${fault}`]
  const command = [...args, process.execPath, program, directory, calls, 'plain', String(count)]
  // Strace counts the calls of each thread by itself.
  const env = { ...process.env, UV_THREADPOOL_SIZE: '1' }
  return saidIn(spawnSync('strace', command, { encoding: 'utf8', env }).stdout)
}

describe(
  strace ? 'a system call that fails' : 'a system call that fails (not run: there is no strace)',
  () => {
    test.runIf(strace).each([
      ['sync', 1],
      ['sync', 2],
      ['sync', 17],
      ['async', 1],
      ['async', 5],
    ])(
      'a record (%s, the %ith): nothing is said to be durable after it, and all before is there',
      (calls, when) => {
        const directory = temporaryDirectory()
        // Each thread counts for itself: asynchronous writes that come before are fine.
        const said = runWithFault(directory, calls, `pwrite64:error=EIO:when=${writesOfOpening + when}`)
        expect(said.lines.slice(-2)).toEqual(['failed ERR_WAL_FAILED', 'again ERR_WAL_FAILED'])
        if (calls === 'sync') expect(said.last).toBe(when - 1)
        expect(openPlain(directory).lastIndex()).toBeGreaterThanOrEqual(said.last)
      },
    )

    // Records are written with O_DSYNC: fsync is called where a segment is begun. It fails once, as it does on Linux.
    test.runIf(strace)('each fsync on the way to a new segment ends the log, and all before is there', () => {
      const opening = syncsOfOpening()
      const steps = ['zeros', 'first record', 'name of the segment', 'manifest', 'name of the manifest']
      const lasts = steps.map((step, at) => {
        const directory = temporaryDirectory()
        const said = runWithFault(directory, 'sync', `fsync:error=EIO:when=${opening + at + 1}`, 60)
        expect(said.lines.slice(-2), step).toEqual(['failed ERR_WAL_FAILED', 'again ERR_WAL_FAILED'])
        expect(openPlain(directory).lastIndex(), step).toBeGreaterThanOrEqual(said.last)
        return said.last
      })
      // It is always the same entry that is not said to be durable: the first of that segment.
      expect(new Set(lasts).size).toBe(1)
      expect(lasts[0]).toBeGreaterThan(0)
    })

    test.runIf(strace).each([12, 30])('a write without room (the %ith)', (when) => {
      const directory = temporaryDirectory()
      const said = runWithFault(directory, 'sync', `pwrite64:error=ENOSPC:when=${when}`)
      expect(said.lines.slice(-2)).toEqual(['failed ERR_WAL_FAILED', 'again ERR_WAL_FAILED'])
      expect(openPlain(directory).lastIndex()).toBeGreaterThanOrEqual(said.last)
    })

    test.runIf(strace)('a disk that takes half a second for a sync does not hold up the process', () => {
      const directory = temporaryDirectory()
      const said = runWithFault(directory, 'async', 'pwrite64:delay_enter=500000:when=2', 12)
      const stalled = Number(/^stalled (\d+)$/.exec(said.lines.at(-1) ?? '')?.[1])
      expect(stalled).toBeLessThan(400)
      expect(said.last).toBe(12)
    })
  },
)
