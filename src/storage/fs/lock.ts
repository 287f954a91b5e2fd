/**
 * An exclusive directory lock. Node has no flock, so a file `LOCK.<n>` identifies the holder. A process takes over a stale
 * lock by creating `LOCK.<n+1>`, which only one process can do, and then checks again for other holders.
 *
 * A holder in another container cannot be looked up by PID. Each holder therefore also listens on a Unix socket,
 * which the kernel closes when the process exits.
 */

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { createServer } from 'node:net'
import { hostname } from 'node:os'
import { Worker } from 'node:worker_threads'
import { describeCause } from '../../core/errors.ts'
import { mapNoSpace, WalError } from './wal-error.ts'
import type { DirectoryLock } from './file-system.ts'

/** The contents of a lock file. */
interface Holder {
  readonly host: string
  /** From /etc/machine-id, or `null` if unavailable. */
  readonly machineId?: string | null
  readonly pid: number
  /** `null` on systems without /proc. */
  readonly pidNamespace?: string | null
  /** Whether the holder listens on a probe socket. */
  readonly hasProbe?: boolean
  /** `<boot id>/<process start time>`, to detect PID reuse. */
  readonly startId: string | null
  readonly token: string
}

const lockPattern = /^LOCK\.(\d+)$/

/** The machine and PID namespace of the current process. */
interface Environment {
  readonly machineId: string | null
  readonly pidNamespace: string | null
}

/**
 * Locks an existing directory.
 * @throws WalError `ERR_WAL_LOCKED` if another holder may be alive, `ERR_WAL_FULL` if the disk is full
 */
export function lockDirectory(
  directory: string,
  env: Environment = { machineId: readMachineId(), pidNamespace: readPidNamespace() },
): DirectoryLock {
  const stale = listLocks(directory)
  for (const number of stale) throwIfHeld(directory, number, env)
  const token = randomUUID()
  // Listen before publishing the lock, because another process may probe it immediately.
  const closeProbe = env.pidNamespace === null ? null : listenForProbes(directory, socketName(token))
  const holder: Holder = {
    host: hostname(),
    ...env,
    pid: process.pid,
    startId: readStartId(process.pid),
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

function throwIfHeld(directory: string, number: number, env: Environment): void {
  const file = lockPath(directory, number)
  let holder: Holder | null
  try {
    holder = readHolder(file)
  } catch (error) {
    const message = `The directory is locked by an unknown process: ${describeCause(error)}`
    throw new WalError('ERR_WAL_LOCKED', message, { file }, error)
  }
  if (holder === null || isStale(holder, directory, env)) return
  const { pid, host } = holder
  const container = isPidVisible(holder, env) ? '' : ' in another container'
  const description = isSameMachine(holder, env)
    ? `process ${pid}${container}`
    : `process ${pid} on another machine, ${host}; remove the lock file if that process no longer exists`
  throw new WalError('ERR_WAL_LOCKED', `The directory is locked by ${description}`, { file })
}

/** Compares host names, and then boot and machine ids, because two machines may share a host name. */
function isSameMachine({ host, machineId, startId }: Holder, env: Environment): boolean {
  if (host !== hostname()) return false
  return (
    isCurrentBoot(startId) ||
    typeof machineId !== 'string' ||
    env.machineId === null ||
    machineId === env.machineId
  )
}

function isCurrentBoot(startId: string | null): boolean {
  return bootIdOf(startId) !== null && bootIdOf(startId) === bootIdOf(readStartId(process.pid))
}

/** Returns false if the holder's PID belongs to another PID namespace of the current boot. */
function isPidVisible({ pidNamespace, startId }: Holder, env: Environment): boolean {
  return typeof pidNamespace !== 'string' || pidNamespace === env.pidNamespace || !isCurrentBoot(startId)
}

/** Returns whether the holder has exited. A holder on another machine is assumed to be alive. */
function isStale(holder: Holder, directory: string, env: Environment): boolean {
  if (!isSameMachine(holder, env)) return false
  const { pid, startId, token, hasProbe } = holder
  // Without a probe socket, the PID is the only evidence.
  if (isPidVisible(holder, env) || hasProbe !== true) return !isRunning(pid, startId)
  return !probeHolder(directory, socketName(token))
}

function isRunning(pid: number, startId: string | null): boolean {
  try {
    process.kill(pid, 0)
  } catch (error) {
    // EPERM means that the process exists and belongs to another user.
    return (error as NodeJS.ErrnoException).code !== 'ESRCH'
  }
  const current = readStartId(pid)
  return startId === null || current === null || startId === current
}

function bootIdOf(startId: string | null): string | null {
  return startId?.split('/')[0] ?? null
}

/** Reads an id that is stable across reboots. A container has none, or that of its image. */
function readMachineId(): string | null {
  try {
    return fs.readFileSync('/etc/machine-id', 'utf8').trim() || null
  } catch {
    return null
  }
}

function readPidNamespace(): string | null {
  try {
    return fs.readlinkSync('/proc/self/ns/pid')
  } catch {
    return null
  }
}

/** Returns the boot id and the process start time (field 22 of /proc/<pid>/stat), or `null` without /proc. */
function readStartId(pid: number): string | null {
  try {
    const line = fs.readFileSync(`/proc/${pid}/stat`, 'utf8')
    const boot = fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
    const fields = line.slice(line.lastIndexOf(')') + 2).split(' ')
    // A zombie still has a PID, but no open files.
    return fields[0] === 'Z' ? `${boot}/dead` : `${boot}/${fields[19]}`
  } catch {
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
