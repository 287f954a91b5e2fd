import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { lockDirectory } from '../../../src/storage/fs/lock.ts'
import { temporaryDirectory } from '../../support/temporary.ts'

const localMachine = 'aaaa'
// Above the largest PID on Linux.
const unusedPid = 2 ** 22 + 1

interface LockFile {
  readonly host?: string
  readonly machineId?: string | null
  readonly pid?: number
  readonly startId?: string | null
}

/** Returns a new directory that contains this lock file. */
function directoryWithLock({
  host = hostname(),
  pid = unusedPid,
  startId = null,
  ...lockFile
}: LockFile): string {
  const directory = temporaryDirectory()
  writeFileSync(join(directory, 'LOCK.1'), JSON.stringify({ host, pid, startId, ...lockFile, token: 'x' }))
  return directory
}

/** Tries to lock a directory, or a new one with the given lock file. */
function canLock(lockFile: LockFile | string): boolean {
  const directory = typeof lockFile === 'string' ? lockFile : directoryWithLock(lockFile)
  try {
    lockDirectory(directory, { machineId: localMachine, pidNamespace: 'pid:[1]' }).release()
    return true
  } catch (error) {
    expect(error).toMatchObject({ code: 'ERR_WAL_LOCKED' })
    return false
  }
}

describe('holder not running locally', () => {
  test('takes over a lock from before a reboot', () => {
    expect(canLock({ machineId: localMachine, startId: 'another-boot/17' })).toBe(true)
    // The PID has been reused, which only Linux can detect.
    expect(canLock({ machineId: localMachine, startId: 'another-boot/17', pid: process.pid })).toBe(
      process.platform === 'linux',
    )
  })

  test('respects a lock from another machine with the same host name', () => {
    expect(canLock({ machineId: 'bbbb', startId: 'another-boot/17' })).toBe(false)
  })

  test('takes over a lock from an earlier boot that has no machine id', () => {
    expect(canLock({ startId: 'another-boot/17' })).toBe(true)
    expect(canLock({ machineId: null, startId: 'another-boot/17' })).toBe(true)
  })

  test('respects a lock from another host', () => {
    expect(canLock({ host: `${hostname()}-2`, machineId: localMachine })).toBe(false)
  })
})

describe('holder in another container', () => {
  const otherContainer = { machineId: localMachine, pidNamespace: 'pid:[2]' }

  test('respects the lock while the holder is alive, even if its event loop is blocked', () => {
    const directory = temporaryDirectory()
    const lock = lockDirectory(directory, otherContainer)
    // The probe blocks this thread, which is also the holder.
    expect(canLock(directory)).toBe(false)
    lock.release()
    expect(canLock(directory)).toBe(true)
    expect(readdirSync(directory)).toEqual([])
  })

  test('takes over the lock when the probe socket is gone', () => {
    const directory = temporaryDirectory()
    const lock = lockDirectory(directory, otherContainer)
    const lockFile = readFileSync(join(directory, 'LOCK.1'))
    lock.release()
    writeFileSync(join(directory, 'LOCK.1'), lockFile)
    expect(canLock(directory)).toBe(true)
  })

  test('probes the holder in a directory whose path exceeds the socket path limit', () => {
    const directory = join(temporaryDirectory(), 'a'.repeat(200))
    mkdirSync(directory)
    const lock = lockDirectory(directory, otherContainer)
    expect(canLock(directory)).toBe(false)
    lock.release()
  })
})
