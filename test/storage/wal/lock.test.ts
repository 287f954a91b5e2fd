/** What a lock that somebody has left says of whether its process is still there. */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { lockDirectory } from '../../../src/storage/wal/lock.ts'
import { temporaryDirectory } from '../../support/temporary.ts'

const own = 'aaaa'
// A number that no process has here, and one that certainly has another one.
const noPid = 2 ** 22 + 1

interface Left {
  readonly host?: string
  readonly machine?: string | null
  readonly pid?: number
  readonly started?: string | null
}

/** A directory with this lock in it. */
function leave({ host = hostname(), pid = noPid, started = null, ...left }: Left): string {
  const directory = temporaryDirectory()
  writeFileSync(join(directory, 'LOCK.1'), JSON.stringify({ host, pid, started, ...left, token: 'x' }))
  return directory
}

/** Whether a directory with this lock in it can be had. */
function canTake(left: Left | string): boolean {
  const directory = typeof left === 'string' ? left : leave(left)
  try {
    lockDirectory(directory, { machine: own, space: 'pid:[1]' }).release()
    return true
  } catch (error) {
    expect(error).toMatchObject({ code: 'ERR_WAL_LOCKED' })
    return false
  }
}

describe('a lock of a process that is not there', () => {
  test('is taken over after the machine was started again', () => {
    expect(canTake({ machine: own, started: 'another-boot/17' })).toBe(true)
    // The number is that of another process by now.
    expect(canTake({ machine: own, started: 'another-boot/17', pid: process.pid })).toBe(
      process.platform === 'linux',
    )
  })

  test('holds if it is of another machine that is called the same, where its process may well run', () => {
    expect(canTake({ machine: 'bbbb', started: 'another-boot/17' })).toBe(false)
  })

  test('is taken over where nothing says that it is another machine: locks of before, and containers', () => {
    expect(canTake({ started: 'another-boot/17' })).toBe(true)
    expect(canTake({ machine: null, started: 'another-boot/17' })).toBe(true)
  })

  test('holds if it is of another host', () => {
    expect(canTake({ host: `${hostname()}-2`, machine: own })).toBe(false)
  })
})

describe('a lock of another container, whose processes cannot be looked up', () => {
  const elsewhere = { machine: own, space: 'pid:[2]' }

  test('holds as long as its process is there, even if that stands still', () => {
    const directory = temporaryDirectory()
    const lock = lockDirectory(directory, elsewhere)
    // While it is waited for, nothing else runs here.
    expect(canTake(directory)).toBe(false)
    lock.release()
    expect(canTake(directory)).toBe(true)
    expect(readdirSync(directory)).toEqual([])
  })

  test('is taken over when that has ended, however it has', () => {
    const directory = temporaryDirectory()
    const lock = lockDirectory(directory, elsewhere)
    const left = readFileSync(join(directory, 'LOCK.1'))
    lock.release()
    writeFileSync(join(directory, 'LOCK.1'), left)
    expect(canTake(directory)).toBe(true)
  })

  test('says so in a directory with a long name, too', () => {
    const directory = join(temporaryDirectory(), 'a'.repeat(200))
    mkdirSync(directory)
    const lock = lockDirectory(directory, elsewhere)
    expect(canTake(directory)).toBe(false)
    lock.release()
  })
})
