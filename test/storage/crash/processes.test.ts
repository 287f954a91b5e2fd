/** Runs the WAL in child processes on real files, kills them, and injects system call failures. */

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type WalError, WalStorage } from 'quorate-raft/wal'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { readEnvironment } from '../../../src/storage/fs/lock-holder.ts'
import { TestProcess } from '../../../tools/support/processes.ts'
import { execFileSync, spawnSync } from '../../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { bundleProgram } from '../../support/bundle.ts'
import { batchOf, entriesFrom } from '../../support/wal.ts'

const program = bundleProgram(new URL('writer-process.ts', import.meta.url))

interface WriterOutput {
  readonly lines: readonly string[]
  /** The last index that the process acknowledged as durable. */
  readonly lastAcked: number
}

function parseOutput(output: string): WriterOutput {
  const lines = output.split('\n').filter((line) => line !== '')
  return { lines, lastAcked: Math.max(0, ...lines.filter((line) => /^\d+$/.test(line)).map(Number)) }
}

/** Kills the writer after it has printed `lines` lines. */
async function runAndKill(
  directory: string,
  mode: string,
  disk: string,
  lines: number,
): Promise<WriterOutput> {
  const writer = new TestProcess([program, directory, mode, disk, '100000'])
  writer.child.stdout.on('data', () => {
    if (writer.stdout.split('\n').length > lines) void writer.kill()
  })
  return parseOutput((await writer.result()).out)
}

function openPlain(directory: string): Promise<WalStorage> {
  return WalStorage.open({ directory, cluster: 'crash', node: 1, segmentSize: 64 * 1024 })
}

const unshareFlags = ['--map-root-user', '--pid', '--uts', '--fork', '--mount-proc', '--kill-child']
const canUnshare = spawnSync('unshare', [...unshareFlags, 'hostname', 'test']).status === 0

/** Starts a writer as process 1 of a new container. With `isRebooted`, it sees a new boot id. */
function startContainer(directory: string, host: string, isRebooted = false): TestProcess {
  const bootId = join(temporaryDirectory(), 'boot_id')
  writeFileSync(bootId, randomUUID())
  const reboot = isRebooted ? `mount --bind ${bootId} /proc/sys/kernel/random/boot_id && ` : ''
  return new TestProcess([program, directory, 'concurrent', 'plain', '10000000'], {
    commandPrefix: ['unshare', ...unshareFlags, 'sh', '-c', `${reboot}hostname ${host} && exec "$0" "$@"`],
  })
}

/** Resolves to `'open'`, or to the error output if the writer exits instead. */
function outcomeOf(writer: TestProcess): Promise<string> {
  onTestFinished(() => void writer.kill())
  return Promise.race([
    once(writer.child.stdout, 'data').then(() => 'open'),
    writer.exited.then(() => writer.stderr),
  ])
}

test.for([
  { successor: 'with the same host name', host: 'first', isRebooted: false },
  { successor: 'with a new host name', host: 'second', isRebooted: false },
  { successor: 'with a new host name and boot id', host: 'second', isRebooted: true },
])(
  'a container $successor gets the lock only when the holder is dead',
  async ({ host, isRebooted }, { skip }) => {
    const directory = temporaryDirectory()
    skip(!canUnshare, 'requires permission to run unshare')
    skip(isRebooted && !readEnvironment(directory).isLocalDisk, 'requires a local file system')
    const first = startContainer(directory, 'first')
    expect(await outcomeOf(first)).toBe('open')
    expect(await outcomeOf(startContainer(directory, host, isRebooted))).toMatch(
      /locked by process 1 on first in another container/,
    )
    await first.kill()
    const successor = startContainer(directory, host, isRebooted)
    expect(await outcomeOf(successor)).toBe('open')
    await successor.kill()
  },
)

test('keeps writing across several segments while the process has no free descriptors', async ({ skip }) => {
  skip(process.platform === 'win32', 'requires ulimit')
  const directory = temporaryDirectory()
  const writer = [process.execPath, program, directory, 'concurrent', 'no-descriptors', '200']
  const { stdout } = spawnSync('sh', ['-c', 'ulimit -n 100 && exec "$0" "$@"', ...writer], {
    encoding: 'utf8',
  })
  expect(parseOutput(stdout).lastAcked).toBe(200)
  expect(stdout).toContain('warning')
  const storage = await openPlain(directory)
  expect(storage.lastIndex()).toBe(200)
  await storage.close()
})

describe('SIGKILL', () => {
  test.each(['serial', 'concurrent'])('preserves every acknowledged %s write', async (mode) => {
    const directory = temporaryDirectory()
    let last = 0
    // Each run recovers the log of the previous one.
    for (const lines of [3, 20, 55]) {
      const output = await runAndKill(directory, mode, 'buffered', lines)
      expect(output.lastAcked).toBeGreaterThan(last)
      last = output.lastAcked
      const storage = await openPlain(directory)
      expect(storage.lastIndex()).toBeGreaterThanOrEqual(last)
      const entries = storage.entries(1, storage.lastIndex() + 1, Infinity)
      expect(
        typeof entries !== 'string' &&
          entries.every((entry) => entry.type === 'EntryNormal' && entry.data?.[0] === (entry.index & 0xff)),
      ).toBe(true)
      await storage.close()
    }
  })

  test('loses acknowledged writes if syncs are skipped, which validates this harness', async () => {
    const directory = temporaryDirectory()
    const output = await runAndKill(directory, 'serial', 'no-sync', 20)
    expect(output.lastAcked).toBeGreaterThan(10)
    let recovered: number
    try {
      recovered = (await openPlain(directory)).lastIndex()
    } catch (error) {
      expect((error as WalError).code).toBe('ERR_WAL_CORRUPT')
      recovered = 0
    }
    expect(recovered).toBeLessThan(output.lastAcked)
  })
})

test('rejects opening a locked directory from the same process or another', async () => {
  const directory = temporaryDirectory()
  const storage = await openPlain(directory)
  await expect(openPlain(directory)).rejects.toThrow(
    expect.objectContaining({ code: 'ERR_WAL_LOCKED' }) as Error,
  )
  await expect(openPlain(`${directory}/.`)).rejects.toThrow(/locked by .*this process/)
  // A new segment is created only while the lock is held.
  await storage.write(batchOf({ entries: entriesFrom(1, 1, 1, 2 ** 21) }))
  const other = spawnSync(process.execPath, [program, directory, 'serial', 'plain', '4'], {
    encoding: 'utf8',
  })
  expect(other.stderr).toContain(`process ${process.pid}`)
  await storage.close()
  const next = await openPlain(directory)
  await next.write(batchOf({ entries: entriesFrom(1, 3, 1) }))
  await next.close()
})

/** Opening a new log writes the manifest twice, then a header and a record. */
const writesAtOpen = 4
/** The header and the record of an empty segment, and the manifest. */
const writesAtClose = 3

/** Counts the calls to `syscall` in a process that writes `count` entries. */
function countSyscalls(syscall: string, threads: 'main' | 'all', count: number): number {
  const command = [process.execPath, program, temporaryDirectory(), 'serial', 'plain', String(count)]
  const args = [...(threads === 'all' ? ['-f'] : []), '-qq', '-e', `trace=${syscall}`]
  const { stdout, stderr } = spawnSync('strace', [...args, ...command], { encoding: 'utf8' })
  expect(parseOutput(stdout).lastAcked).toBe(count)
  return stderr.split('\n').filter((line) => line.includes(`${syscall}(`)).length
}

/** Runs the writer under strace. `fault` is an `inject=` expression. */
function runWithFault(directory: string, mode: string, fault: string, count = 40): WriterOutput {
  const [name] = fault.split(':')
  const args = ['-f', '-qq', '-o', '/dev/null', '-e', `trace=${name}`, '-e', `inject=${fault}`]
  const command = [...args, process.execPath, program, directory, mode, 'plain', String(count)]
  // strace counts calls per thread.
  const env = { ...process.env, UV_THREADPOOL_SIZE: '1' }
  return parseOutput(spawnSync('strace', command, { encoding: 'utf8', env }).stdout)
}

describe('system calls', () => {
  // Fails with ENOENT if strace is not installed.
  beforeAll(() => void execFileSync('strace', ['-V']))

  test.each([
    ['serial', 1],
    ['serial', 2],
    ['serial', 17],
    ['concurrent', 1],
    ['concurrent', 5],
  ])('stops acknowledging and keeps earlier entries after EIO (%s, write %i)', async (mode, when) => {
    const directory = temporaryDirectory()
    const output = runWithFault(directory, mode, `pwrite64:error=EIO:when=${writesAtOpen + when}`)
    expect(output.lines.slice(-2)).toEqual(['failed ERR_WAL_FAILED', 'again ERR_WAL_FAILED'])
    if (mode === 'serial') expect(output.lastAcked).toBe(when - 1)
    expect((await openPlain(directory)).lastIndex()).toBeGreaterThanOrEqual(output.lastAcked)
  })

  // Records use O_DSYNC, so only segment creation calls fsync. The injected error occurs once, like a real
  // one on Linux.
  test('survives a failed fsync during rotation until the manifest is replaced', async () => {
    const syncsAtOpen = countSyscalls('fsync', 'all', 0) - countSyscalls('fsync', 'main', 0)
    const steps = ['first record', 'segment directory entry', 'manifest', 'manifest directory entry']
    for (const [i, step] of steps.entries()) {
      const directory = temporaryDirectory()
      const output = runWithFault(directory, 'serial', `fsync:error=EIO:when=${syncsAtOpen + i + 1}`, 60)
      const isFatal = i === steps.length - 1
      const ending = isFatal ? ['failed ERR_WAL_FAILED', 'again ERR_WAL_FAILED'] : ['warning', '60']
      expect(
        output.lines.filter((line) => !/^(open|[1-5]?\d)$/.test(line)),
        step,
      ).toEqual(ending)
      expect((await openPlain(directory)).lastIndex(), step).toBeGreaterThanOrEqual(output.lastAcked)
    }
  })

  test('fails the log on ENOSPC within the allocated part of a segment', async () => {
    const directory = temporaryDirectory()
    const output = runWithFault(directory, 'serial', `pwrite64:error=ENOSPC:when=${writesAtOpen + 1}`)
    expect(output.lines.slice(-2)).toEqual(['failed ERR_WAL_FAILED', 'again ERR_WAL_FAILED'])
    expect((await openPlain(directory)).lastIndex()).toBeGreaterThanOrEqual(output.lastAcked)
  })

  test('writes off the main thread', () => {
    expect(countSyscalls('pwrite64', 'all', 12)).toBe(writesAtOpen + 12 + writesAtClose)
    expect(countSyscalls('pwrite64', 'main', 12)).toBe(0)
  })
})
