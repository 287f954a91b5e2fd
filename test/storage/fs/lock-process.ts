/**
 * Locks a directory, as a worker thread or as a process. It reports `acquired` or the error message. A worker
 * then holds the lock until a message tells it how to die.
 */

import { once } from 'node:events'
import fs from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { readEnvironment } from '../../../src/storage/fs/lock-holder.ts'
import { lockDirectory } from '../../../src/storage/fs/lock.ts'

export interface LockTask {
  readonly directory: string
  /** False to act like a system without /proc. */
  readonly hasProc: boolean
  /** The worker reports `ready`, and then waits until the first element is not 0. */
  readonly barrier?: Int32Array
  /** A FIFO with a reader. The worker's write exceeds its capacity, and so stays in flight. */
  readonly fifo?: string
}

const { directory, hasProc, barrier, fifo } = (workerData ?? JSON.parse(process.argv[2]!)) as LockTask
const noProc = { bootId: null, pidNamespace: null }
const env = { ...readEnvironment(directory), ...(hasProc ? {} : noProc) }

function tryLock(): string {
  try {
    lockDirectory(directory, env)
    return 'acquired'
  } catch (error) {
    return (error as Error).message
  }
}

if (parentPort === null) process.stdout.write(tryLock())
else {
  if (barrier !== undefined) {
    parentPort.postMessage('ready', [])
    Atomics.wait(barrier, 0, 0)
  }
  if (fifo !== undefined) fs.write(fs.openSync(fifo, 'w'), Buffer.alloc(4 * 2 ** 20), () => {})
  parentPort.postMessage(tryLock(), [])
  const [how] = (await once(parentPort, 'message')) as [string]
  if (how === 'process.exit') process.exit(1)
  if (how === 'an uncaught exception') throw new Error('an application error')
}
