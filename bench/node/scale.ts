/**
 * Measures how restart time and memory depend on the amount of data. Sizes are decimal: 1 MB is 10^6 bytes.
 */

import { spawnSync } from 'node:child_process'
import { UnavailableError } from '../../tools/support/compile.ts'
import { median } from '../../tools/support/statistics.ts'
import { bundledScript } from '../build.ts'
import {
  type Command,
  field,
  parseHello,
  parseObject,
  turnOrder,
  type Worker,
  WorkerError,
} from '../worker.ts'
import { Cluster } from './cluster.ts'
import { parseStatus } from './protocol.ts'
import { freeAddresses, withWorkspace } from './workspace.ts'

export interface RestartResult {
  readonly bench: 'node'
  readonly part: 'restart'
  /**
   * Medians over the turns. `openMs` excludes the time that Node.js takes to start and to load the modules.
   */
  readonly databases: readonly { readonly megabytes: number; readonly openMs: number }[]
}

export interface MemoryResult {
  readonly bench: 'node'
  readonly part: 'log' | 'snapshot'
  readonly activity: string
  /** The size of the commands in the log, or of the rows in the snapshot. */
  readonly megabytes: number
  readonly peakRssMegabytes: number
}

const logEntryBytes = 1024
/** The size of a row in sqlite-process.ts. */
const rowsPerMegabyte = 1000

/** Restarts two single-node SQLite clusters in alternating turns, each time after a write and SIGKILL. */
export function measureRestart(smallMb: number, largeMb: number, turns: number): Promise<RestartResult> {
  return withWorkspace(async (start) => {
    const command = sqliteCommand()
    const databases = [smallMb, largeMb].map((megabytes) => ({
      megabytes,
      open: () => start(command, { name: `sqlite-${megabytes}` }),
      openMs: [] as number[],
    }))
    for (const { megabytes, open } of databases) await createDatabase(open(), megabytes)

    for (let turn = 0; turn < turns; turn++)
      for (const { megabytes, open, openMs } of turnOrder(databases, turn)) {
        const node = open()
        openMs.push(await node.receive(field('openMs')))
        await node.request('insert 1', lastRowIs(megabytes * rowsPerMegabyte + turn + 1))
        await node.kill()
      }

    const medians = databases.map(({ megabytes, openMs }) => ({
      megabytes,
      openMs: Math.round(median(openMs)),
    }))
    return { bench: 'node', part: 'restart', databases: medians }
  })
}

/** Writes a log that is never compacted, then replays it in a new process. */
export function measureLog(megabytes: number): Promise<MemoryResult[]> {
  return withWorkspace(async (start) => {
    const open = (): Worker => start(bundledScript('quorate-process'), { name: 'log', snapshots: false })
    const writer = open()
    await writer.receive(parseHello)
    const cluster = new Cluster('log', [writer])
    for (let entries = 0; entries * logEntryBytes < megabytes * 1e6;)
      entries += (await cluster.run({ inFlight: 1024, payloadBytes: logEntryBytes }, 100)).operations
    const written = await writer.request('status', parseStatus)
    const log = { part: 'log', megabytes: Math.round(written.bytes / 1e6) } as const
    const write = await memoryResult(writer, { ...log, activity: 'write a log' })
    await writer.kill()

    const reader = open()
    await reader.receive(parseHello)
    const replayed = await reader.request('replay', parseStatus)
    if (replayed.commands !== written.commands || replayed.hash !== written.hash)
      throw new WorkerError(`log: wrote ${JSON.stringify(written)}, replayed ${JSON.stringify(replayed)}`)
    return [write, await memoryResult(reader, { ...log, activity: 'reopen and replay a log' })]
  })
}

/**
 * Adds a node to a SQLite cluster. The leader is a new process, so that its peak excludes writing the
 * database.
 */
export function measureSnapshot(megabytes: number): Promise<MemoryResult[]> {
  return withWorkspace(async (start) => {
    const command = sqliteCommand()
    const [senderAddress = '', receiverAddress = ''] = await freeAddresses(2)
    const senderOptions = { name: 'sender', listen: senderAddress }
    await createDatabase(start(command, senderOptions), megabytes)
    const sender = start(command, { ...senderOptions, join: [receiverAddress] })
    await sender.receive(parseObject)

    const receiver = start(command, { name: 'receiver', listen: receiverAddress, join: [senderAddress] })
    await receiver.receive(lastRowIs(megabytes * rowsPerMegabyte))
    await receiver.request('restores', field('restores'))
    const snapshot = { part: 'snapshot', megabytes } as const
    return [
      await memoryResult(sender, { ...snapshot, activity: 'send a snapshot' }),
      await memoryResult(receiver, { ...snapshot, activity: 'receive a snapshot' }),
    ]
  })
}

/** @throws UnavailableError if better-sqlite3 cannot be installed */
function sqliteCommand(): Command {
  if (spawnSync(process.execPath, ['examples/install.mjs', 'sqlite'], { stdio: 'inherit' }).status !== 0)
    throw new UnavailableError('Cannot load better-sqlite3')
  return bundledScript('sqlite-process')
}

async function createDatabase(node: Worker, megabytes: number): Promise<void> {
  await node.receive(parseObject)
  // Several requests, so that a slow disk does not exceed the response timeout.
  for (let written = 0; written < megabytes; written += 10) {
    const rows = Math.min(10, megabytes - written) * rowsPerMegabyte
    await node.request(`insert ${rows}`, lastRowIs(written * rowsPerMegabyte + rows))
  }
  await node.kill()
}

async function memoryResult(
  node: Worker,
  fields: Pick<MemoryResult, 'part' | 'activity' | 'megabytes'>,
): Promise<MemoryResult> {
  const peakRssBytes = await node.request('memory', field('peakRssBytes'))
  return { bench: 'node', ...fields, peakRssMegabytes: Math.round(peakRssBytes / 1e6) }
}

function lastRowIs(expected: number): (line: string) => void {
  return (line) => {
    if (parseObject(line)['lastRow'] !== expected) throw new WorkerError(`expected ${expected} rows: ${line}`)
  }
}
