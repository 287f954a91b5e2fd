/**
 * The synchronous functions of `node:child_process`, with a default timeout. They block the event loop, so
 * the timeout of a test cannot fire, and a child that never exits would hang the whole suite.
 */

import childProcess, { type ExecFileSyncOptions, type SpawnSyncOptions } from 'node:child_process'

/** After the timeout, Node.js still waits for the child to exit, and a child can ignore SIGTERM. */
const limit = { timeout: 100_000, killSignal: 'SIGKILL' } as const

/** Throws after a timeout, because the output up to then could satisfy the test. */
export const spawnSync = ((command: string, args: readonly string[], options?: SpawnSyncOptions) => {
  const result = childProcess.spawnSync(command, args, { ...limit, ...options })
  const error: NodeJS.ErrnoException | undefined = result.error
  if (error?.code === 'ETIMEDOUT') throw error
  return result
}) as typeof childProcess.spawnSync

export const execFileSync = ((command: string, args: readonly string[], options?: ExecFileSyncOptions) =>
  childProcess.execFileSync(command, args, { ...limit, ...options })) as typeof childProcess.execFileSync
