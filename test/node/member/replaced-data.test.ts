/** A server whose database has data of its own joins a cluster that an empty server has created. */

import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { deserialize } from 'node:v8'
import { MemNetwork, MemTransport } from 'quorate-raft'
import { StateMachineError } from 'quorate-raft/cluster'
import { openNode, restoreBackup } from 'quorate-raft/node'
import { expect, onTestFinished, test } from 'vitest'
import type { FileSystem } from '../../../src/storage/fs/file-system.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { type Contents, DiskMachine } from '../../support/disk-machine.ts'
import { customStorage } from '../../support/second-storage.ts'
import { systemError } from '../../support/wal.ts'
import { unsyncedFileSystem } from '../nodes.ts'

const diskOf = (...items: unknown[]) => ({ synced: { items, records: new Map() } })

/** Starts the member `a`, with the item `theirs`, and returns the means to start `b`. */
async function setUp(optionsOfB: object = {}) {
  const network = new MemNetwork()
  const warnings: string[] = []
  const open = async (name: string, directory: string, stateMachine: DiskMachine, options: object) => {
    const node = await openNode({
      name,
      directory,
      stateMachine,
      transport: new MemTransport(network, { address: name }),
      disposable: true,
      heartbeatIntervalMs: 20,
      electionTimeoutMs: 200,
      timeoutMs: 30_000,
      logger: { info() {}, warn: (_, message) => warnings.push(message), error() {} },
      wal: { fileSystem: unsyncedFileSystem },
      ...options,
    })
    onTestFinished(() => node.stop({ transfer: false }).catch(() => {}))
    return node
  }
  const [directoryOfA, diskOfA] = [temporaryDirectory(), diskOf('theirs')]
  await (await open('a', directoryOfA, new DiskMachine(diskOfA), {})).stop()
  const a = await open('a', directoryOfA, new DiskMachine(diskOfA), { join: ['b'], autopilot: false })

  const directory = temporaryDirectory()
  let peers: object = { join: ['a'] }
  const files = () => readdirSync(directory).filter((name) => name !== 'raft')
  return {
    directory,
    warnings,
    files,
    saved: () => files().map((name) => (deserialize(readFileSync(join(directory, name))) as Contents).items),
    /** Makes `b` start from a backup of `a` instead of joining it. */
    async restoreBackup(): Promise<void> {
      await restoreBackup({ name: 'b', directory, backup: await buffer(a.backup()) })
      peers = {}
    },
    /** Resolves once `b` has the cluster's data, and has stopped again. */
    async run(machine: DiskMachine, fileSystem = unsyncedFileSystem): Promise<void> {
      const node = await open('b', directory, machine, { ...peers, wal: { fileSystem }, ...optionsOfB })
      await node.barrier().catch(() => node.stopped)
      expect(machine.items).toEqual(['theirs'])
      await node.stop()
    },
  }
}

/** A machine whose `restore` runs `before`, and then throws `error`. */
function failing(
  disk: { synced: Contents },
  error: Error,
  before?: (machine: DiskMachine) => void,
): DiskMachine {
  const machine = new DiskMachine(disk)
  machine.restore = () => {
    before?.(machine)
    throw error
  }
  return machine
}

test('beside a `storage`, the directory gets only that copy', async () => {
  const b = await setUp({ storage: customStorage(), wal: undefined })
  rmSync(b.directory, { recursive: true })
  const disk = diskOf('own')
  for (const _ of ['join', 'restart']) await b.run(new DiskMachine(disk))
  expect(b.saved()).toEqual([['own']])
  expect(readdirSync(b.directory)).toHaveLength(1)
})

test('a join saves the data once, and logs where', async () => {
  const b = await setUp()
  const disk = diskOf('own')
  await b.run(new DiskMachine(disk))
  expect(b.saved()).toEqual([['own']])
  expect(b.warnings.join()).toContain(join(b.directory, b.files().join()))

  const restarted = new DiskMachine(disk)
  await b.run(restarted)
  expect(restarted.calls).not.toContain('snapshot')
})

test('a later join with other data keeps the earlier file', async () => {
  const b = await setUp()
  await b.run(new DiskMachine(diskOf('first')))
  rmSync(join(b.directory, 'raft'), { recursive: true })
  await b.run(new DiskMachine(diskOf('second')))
  expect(new Set(b.saved().flat())).toEqual(new Set(['first', 'second']))
})

test('a refused restore leaves no file, and the next restore saves the data again', async () => {
  const b = await setUp()
  const disk = diskOf('own')
  for (let start = 0; start < 2; start++) {
    await expect(b.run(failing(disk, new Error('has data')))).rejects.toThrow('has data')
    expect(b.files()).toEqual([])
  }
  await b.run(new DiskMachine(disk))
  expect(b.saved()).toEqual([['own']])
})

test('a restore that fails halfway keeps the file, and is repeated without another snapshot', async () => {
  const b = await setUp()
  const broken = failing(diskOf('own'), new Error('halfway'), (machine) => void machine.items.pop())
  await expect(b.run(broken)).rejects.toThrow('halfway')

  // A database that is half restored need not be readable.
  const restarted = new DiskMachine(diskOf())
  await b.run(restarted)
  expect(restarted.calls).not.toContain('snapshot')
  expect(b.saved()).toEqual([['own']])
})

test('an unchanged snapshot does not delete the file after a failed system call', async () => {
  const b = await setUp()
  const error = Object.assign(systemError('ENOSPC'), { syscall: 'write' })
  await expect(b.run(failing(diskOf('own'), error))).rejects.toThrow('ENOSPC')
  expect(b.saved()).toEqual([['own']])
})

test('an unchanged snapshot does not delete the file while a restore may still be running', async () => {
  const b = await setUp()
  const machine = Object.assign(new DiskMachine(diskOf('own')), { restoreFrom: () => Promise.resolve() })
  await expect(b.run(machine)).rejects.toThrow('returned before it had read')
  expect(b.saved()).toEqual([['own']])
})

test('the node stops with its data unchanged if the file cannot be written', async () => {
  const b = await setUp()
  const full: FileSystem = {
    ...unsyncedFileSystem,
    call(call, done) {
      if (call.op === 'rename' && call.to.includes('replaced-'))
        setImmediate(done, systemError('ENOSPC'), undefined)
      else unsyncedFileSystem.call(call, done)
    },
  }
  const machine = new DiskMachine(diskOf('own'))
  await expect(b.run(machine, full)).rejects.toMatchObject({ code: 'ERR_WAL_FULL' })
  expect([machine.items, b.files()]).toEqual([['own'], []])

  await b.run(machine)
  expect(b.saved()).toEqual([['own']])
})

const noFile = new Error('no database file')
const throwNoFile = (): never => {
  throw noFile
}

test.each([
  ['a join', false, throwNoFile],
  ['the restore of a backup', true, throwNoFile],
  [
    'the restore of a backup, in a stream',
    true,
    () => ({ [Symbol.iterator]: () => ({ next: throwNoFile }) }),
  ],
])('a snapshot that fails before %s says why it was called', async (_, isFromBackup, snapshot) => {
  const b = await setUp()
  if (isFromBackup) await b.restoreBackup()
  const failed = b.run(Object.assign(new DiskMachine(diskOf()), { snapshot }))
  await expect(failed).rejects.toThrow(/no database file.*before its first restore.*work on a new database/)
  await expect(failed).rejects.toBeInstanceOf(StateMachineError)
  await expect(failed).rejects.toMatchObject({ cause: noFile })

  await b.run(new DiskMachine(diskOf()))
})

test('a restore that fails does not blame the snapshot', async () => {
  const b = await setUp()
  await expect(b.run(failing(diskOf('own'), new Error('has data')))).rejects.toThrow(
    'failed in restore: has data. Fix the cause',
  )
})

test('a new database joins without a file if its snapshot is empty, and its view is released first', async () => {
  const b = await setUp()
  const machine = new DiskMachine(diskOf())
  const view = { serialize: () => [], release: () => void machine.calls.push('release') }
  await b.run(Object.assign(machine, { snapshot: () => view }))
  expect(machine.calls.slice(0, 2)).toEqual(['release', 'restore'])
  expect(b.files()).toEqual([])
})
