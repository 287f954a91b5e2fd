/**
 * An exclusive directory lock. Node has no flock, so a file `LOCK.<n>` identifies the holder. A process takes over a stale
 * lock by creating `LOCK.<n+1>`, which only one process can do, and then checks again for other holders.
 *
 * A holder in another container cannot be looked up by PID. Each holder therefore also listens on a Unix socket,
 * which the kernel closes when the process exits. A lock is taken over only if its holder is provably dead.
 */

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { createServer } from 'node:net'
import { hostname } from 'node:os'
import { Worker } from 'node:worker_threads'
import { describeCause } from '../../core/errors.ts'
import { errorCode, isOutOfDescriptors, mapNoSpace, WalError } from './wal-error.ts'
import type { DirectoryLock } from './file-system.ts'

/** Where a process runs. The ids are `null` if the system does not provide them. */
export interface Environment {
  readonly host: string
  /** Stable across reboots. A container has none, or that of its image. */
  readonly machineId: string | null
  /** Identifies the running kernel, which containers share whatever their host names. */
  readonly bootId: string | null
  readonly pidNamespace: string | null
  /** Whether the directory is on a file system that only one kernel can mount at a time. */
  readonly isLocalDisk: boolean
}

/** The contents of a lock file. */
interface Holder extends Environment {
  readonly pid: number
  /** Distinguishes processes that reuse a PID. `null` on systems without /proc. */
  readonly startTime: string | null
  /** Whether the holder listens on a probe socket. */
  readonly hasProbe: boolean
  readonly token: string
}

const lockPattern = /^LOCK\.(\d+)$/

/**
 * Locks an existing directory.
 * @throws WalError `ERR_WAL_LOCKED` if another holder may be alive, `ERR_WAL_FULL` if the disk is full
 */
export function lockDirectory(
  directory: string,
  env: Environment = readEnvironment(directory),
): DirectoryLock {
  const stale = listLocks(directory)
  for (const number of stale) throwIfHeld(directory, number, env)
  const token = randomUUID()
  // Listen before publishing the lock, because another process may probe it immediately.
  const closeProbe = env.pidNamespace === null ? null : listenForProbes(directory, socketName(token))
  const holder: Holder = {
    ...env,
    pid: process.pid,
    startTime: readStartTime(process.pid),
    token,
    hasProbe: closeProbe !== null,
  }
  const number = Math.max(0, ...stale) + 1
  const path = lockPath(directory, number)
  let isReleased = false
  const lock: DirectoryLock = {
    isHeld() {
      try {
        return readHolder(path)?.token === token
      } catch (error) {
        // An I/O error such as EMFILE does not mean that the lock is lost.
        return (error as NodeJS.ErrnoException).code !== undefined
      }
    },
    release() {
      if (isReleased) return
      isReleased = true
      if (lock.isHeld()) fs.rmSync(path, { force: true })
      closeProbe?.()
    },
  }
  try {
    publish(directory, path, holder)
    // A recent holder may have deleted the socket as a leftover.
    if (closeProbe !== null && !fs.existsSync(`${directory}/${socketName(token)}`))
      throw contentionError(path)
    for (const other of listLocks(directory)) if (other !== number) throwIfHeld(directory, other, env)
    for (const old of stale) fs.rmSync(lockPath(directory, old), { force: true })
    removeLeftovers(directory, token)
  } catch (error) {
    lock.release()
    throw error
  }
  return lock
}

function socketName(token: string): string {
  return `LOCK-${token}.sock`
}

function lockPath(directory: string, number: number): string {
  return `${directory}/LOCK.${number}`
}

function listLocks(directory: string): number[] {
  return fs.readdirSync(directory).flatMap((name) => {
    const number = lockPattern.exec(name)?.[1]
    return number === undefined ? [] : [Number(number)]
  })
}

/** Creates the lock file atomically and durably. An empty file left by a crash would block every later open. */
function publish(directory: string, path: string, holder: Holder): void {
  const tempPath = `${directory}/LOCK-${holder.token}.tmp`
  try {
    writeDurably(tempPath, holder)
    linkOrWrite(tempPath, path, holder)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    // ENOENT: another process got the lock and deleted the temporary file.
    if (code !== 'EEXIST' && code !== 'ENOENT') throw mapNoSpace(error, path)
    throw contentionError(path, error)
  } finally {
    fs.rmSync(tempPath, { force: true })
  }
}

function contentionError(file: string, cause?: unknown): WalError {
  return new WalError('ERR_WAL_LOCKED', 'Another process is acquiring the directory lock', { file }, cause)
}

function linkOrWrite(tempPath: string, path: string, holder: Holder): void {
  try {
    fs.linkSync(tempPath, path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EEXIST' || code === 'ENOENT') throw error
    // Hard links are unsupported. Writing in place is safe, because an unreadable lock file counts as held.
    writeDurably(path, holder)
  }
}

function writeDurably(path: string, holder: Holder): void {
  const file = fs.openSync(path, 'wx', 0o600)
  try {
    fs.writeFileSync(file, JSON.stringify(holder))
    fs.fsyncSync(file)
  } catch (error) {
    fs.rmSync(path, { force: true })
    throw error
  } finally {
    fs.closeSync(file)
  }
}

/** Deletes the temporary files and sockets of other processes. A concurrent attempt to lock then fails. */
function removeLeftovers(directory: string, token: string): void {
  for (const name of fs.readdirSync(directory))
    if (/^LOCK-.*\.(tmp|sock)$/.test(name) && name !== socketName(token))
      fs.rmSync(`${directory}/${name}`, { force: true })
}

function readHolder(path: string): Holder | null {
  let text: string
  try {
    text = fs.readFileSync(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
  const holder = JSON.parse(text) as Partial<Holder> | null
  if (
    typeof holder?.host !== 'string' ||
    !Number.isSafeInteger(holder.pid) ||
    typeof holder.token !== 'string'
  )
    throw new Error('the lock file is malformed')
  return holder as Holder
}

const unknownHolderFix =
  'If that process no longer exists, delete the lock file. Otherwise use another directory'

function throwIfHeld(directory: string, number: number, env: Environment): void {
  const file = lockPath(directory, number)
  let holder: Holder | null
  try {
    holder = readHolder(file)
  } catch (error) {
    // An I/O error such as EMFILE says nothing about the holder.
    if (errorCode(error) !== undefined) throw error
    const message = `The directory is locked by an unknown process: ${describeCause(error)}`
    throw new WalError('ERR_WAL_LOCKED', message, { file }, error, unknownHolderFix)
  }
  if (holder === null) return
  const state = stateOf(holder, directory, env)
  if (state === 'dead') return
  if (state === 'alive' && holder.pid === process.pid && holder.pidNamespace === env.pidNamespace) {
    const fix = 'Close the node or storage that uses it, or use another directory'
    throw new WalError('ERR_WAL_LOCKED', 'The directory is locked by this process', { file }, undefined, fix)
  }
  const container = holder.pidNamespace === env.pidNamespace ? '' : ' in another container'
  const owner = `process ${holder.pid} on ${holder.host}`
  if (state === 'alive')
    throw new WalError('ERR_WAL_LOCKED', `The directory is locked by ${owner}${container}`, { file })
  const message = `The directory is locked by ${owner}, in a container or on a machine that cannot be checked from here`
  throw new WalError('ERR_WAL_LOCKED', message, { file }, undefined, unknownHolderFix)
}

function stateOf(holder: Holder, directory: string, env: Environment): 'alive' | 'dead' | 'unknown' {
  // Without boot ids, as on macOS and Windows, only the host name identifies the machine.
  const isSameKernel = holder.bootId === env.bootId && (env.bootId !== null || holder.host === env.host)
  if (isSameKernel && holder.pidNamespace === env.pidNamespace) return isRunning(holder) ? 'alive' : 'dead'
  // Probe even if the boot ids differ, because some container runtimes give each container its own.
  if (holder.hasProbe && env.pidNamespace !== null && probeHolder(directory, socketName(holder.token)))
    return 'alive'
  // A socket does not answer across kernels, so its silence proves nothing there.
  if (isSameKernel) return holder.hasProbe ? 'dead' : 'unknown'
  return hasRebooted(holder, env) ? 'dead' : 'unknown'
}

/** Given that the holder ran under another kernel, returns whether that kernel can no longer be using the directory. */
function hasRebooted(holder: Holder, env: Environment): boolean {
  if (holder.bootId === null || env.bootId === null) return false
  const hasMachineIds = holder.machineId !== null && env.machineId !== null
  if (hasMachineIds && holder.machineId !== env.machineId) return false
  if (holder.isLocalDisk && env.isLocalDisk) return true
  // On a shared volume, neither is enough alone: images contain a machine id, and rescheduled containers keep their name.
  return hasMachineIds && holder.host === env.host
}

function isRunning({ pid, startTime }: Holder): boolean {
  try {
    process.kill(pid, 0)
  } catch (error) {
    // EPERM means that the process exists and belongs to another user.
    if (errorCode(error) === 'ESRCH') return false
  }
  const current = readStartTime(pid)
  return startTime === null || current === null || startTime === current
}

/** The statfs(2) types of ext4, XFS, Btrfs, ZFS, F2FS, tmpfs and OverlayFS. */
const localFileSystems: ReadonlySet<number> = new Set([
  0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1, 0xf2f5_2010, 0x0102_1994, 0x794c_7630,
])

export function readEnvironment(directory: string): Environment {
  return {
    host: hostname(),
    machineId: readIfPresent(() => fs.readFileSync('/etc/machine-id', 'utf8')),
    bootId: readIfPresent(() => fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8')),
    pidNamespace: readIfPresent(() => fs.readlinkSync('/proc/self/ns/pid')),
    isLocalDisk: process.platform === 'linux' && localFileSystems.has(fs.statfsSync(directory).type),
  }
}

/** Returns field 22 of /proc/<pid>/stat, or `null` without /proc. */
function readStartTime(pid: number): string | null {
  const line = readIfPresent(() => fs.readFileSync(`/proc/${pid}/stat`, 'utf8'))
  if (line === null) return null
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ')
  // A zombie still has a PID, but no open files.
  return fields[0] === 'Z' ? 'exited' : (fields[19] ?? null)
}

function readIfPresent(read: () => string): string | null {
  try {
    return read().trim() || null
  } catch (error) {
    // A lock file written without these values could not be taken over later.
    if (isOutOfDescriptors(error)) throw error
    return null
  }
}

/** Listens on the probe socket. Returns a function that closes it, or `null` if the file system does not support sockets. */
function listenForProbes(directory: string, name: string): (() => void) | null {
  const directoryFd = fs.openSync(directory, 'r')
  const server = createServer((socket) => socket.destroy()).unref()
  // A failure is detected through `server.listening`.
  server.on('error', () => {})
  server.listen({ path: shortPath(directoryFd, name), exclusive: true })
  const close = (): void => {
    server.close()
    fs.rmSync(`${directory}/${name}`, { force: true })
    fs.closeSync(directoryFd)
  }
  if (!server.listening) {
    close()
    return null
  }
  try {
    fs.chmodSync(`${directory}/${name}`, 0o600)
  } catch (error) {
    // The current holder deleted the socket. The caller checks for this.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return close
    close()
    throw error
  }
  return close
}

/** Returns a path through the directory's descriptor, because socket paths are limited to 108 bytes. */
function shortPath(directoryFd: number, name: string): string {
  return `/proc/self/fd/${directoryFd}/${name}`
}

const probeResult = { alive: 1, dead: 2 } as const

// Node cannot connect synchronously, so a worker connects while the calling thread blocks.
const probeScript = `
const { path, result } = require('node:worker_threads').workerData
const report = (isAlive) => {
  Atomics.store(result, 0, isAlive ? ${probeResult.alive} : ${probeResult.dead})
  Atomics.notify(result, 0)
}
const socket = require('node:net').connect(path, () => {
  report(true)
  socket.destroy()
})
socket.on('error', ({ code }) => report(code !== 'ECONNREFUSED' && code !== 'ENOENT'))
`

/** Connects to a holder's probe socket, blocking for about 50 ms. An inconclusive probe counts as alive. */
function probeHolder(directory: string, name: string): boolean {
  const directoryFd = fs.openSync(directory, 'r')
  const result = new Int32Array(new SharedArrayBuffer(4))
  const worker = new Worker(probeScript, {
    eval: true,
    workerData: { path: shortPath(directoryFd, name), result },
  })
  worker.on('error', () => {})
  Atomics.wait(result, 0, 0, 10_000)
  void worker.terminate().finally(() => {
    fs.closeSync(directoryFd)
  })
  return result[0] !== probeResult.dead
}
