/** Owns the processes and the temporary files of one measurement. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UnavailableError } from '../../tools/support/compile.ts'
import { freePorts } from '../../tools/support/ports.ts'
import { type Command, Worker } from '../worker.ts'
import type { NodeSettings } from './protocol.ts'

/** Starts a node. Nodes with the same name share a directory, so a second call restarts the node. */
export type StartNode = (command: Command, settings: Omit<NodeSettings, 'directory'>) => Worker

/** Like `StartNode`, for a program that has its own arguments. */
export type StartProgram = (name: string, command: (directory: string) => Command) => Worker

/** Calls `measure`, then ends its nodes and removes their files, also after a failure or a signal. */
export async function withWorkspace<T>(
  measure: (start: StartNode, startProgram: StartProgram) => Promise<T>,
): Promise<T> {
  const root = createDirectory(process.env['QUORATE_BENCH_DIR'] ?? tmpdir())
  const workers: Worker[] = []
  const killAll = (): Promise<unknown> => Promise.all(workers.map((worker) => worker.kill()))
  const interrupted = new AbortController()
  const interrupt = (): void => {
    interrupted.abort(new Error('Interrupted'))
    void killAll()
  }
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt)
  const startProgram: StartProgram = (name, command) => {
    interrupted.signal.throwIfAborted()
    const worker = new Worker(name, command(join(root, name)))
    workers.push(worker)
    return worker
  }
  const start: StartNode = (command, settings) =>
    startProgram(settings.name, (directory) => ({
      ...command,
      args: [...command.args, JSON.stringify({ ...settings, directory })],
    }))
  try {
    const result = await measure(start, startProgram)
    await Promise.all(workers.map((worker) => worker.close()))
    return result
  } catch (error) {
    interrupted.signal.throwIfAborted()
    throw error
  } finally {
    await killAll()
    rmSync(root, { recursive: true })
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt)
  }
}

function createDirectory(parent: string): string {
  try {
    return mkdtempSync(join(parent, 'quorate-node-'))
  } catch (error) {
    throw new UnavailableError(`Cannot create a directory in ${parent}: ${(error as Error).message}`, {
      cause: error,
    })
  }
}

/** Returns distinct loopback addresses that are not in use. */
export async function freeAddresses(count: number): Promise<string[]> {
  return (await freePorts(count)).map((port) => `127.0.0.1:${port}`)
}
