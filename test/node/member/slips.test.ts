/**
 * An operator's slips, each on a directory and on a custom storage. Both must refuse the slip and change
 * nothing, and the advice of the refusal must lead out.
 */

import { readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { type AsyncStorage, MemStorage } from 'quorate-raft'
import { inspectLog, recoverCluster, restoreBackup } from 'quorate-raft/node'
import { FileSnapshotStore } from 'quorate-raft/wal'
import { describe, expect, test } from 'vitest'
import { toAsyncStorage } from '../../../src/cluster/api/storage-adapter.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { freeAddress, Member, type Node, unsyncedFileSystem } from '../nodes.ts'

type Undo = () => void

/** Where a member keeps its data. */
interface Place {
  /** Opens the place, and returns the options that select it. */
  open(): Promise<{ readonly options: object; readonly close: () => Promise<void> }>
  /** Loses the log with its hard state. The snapshots are kept. */
  loseLog(identity: 'kept' | 'lost'): Undo
  readonly snapshots: string
}

function moveAside(directory: string, isMoved: (name: string) => boolean = () => true): Undo {
  const aside = temporaryDirectory()
  const names = readdirSync(directory).filter(isMoved)
  for (const name of names) renameSync(join(directory, name), join(aside, name))
  return () => names.forEach((name) => renameSync(join(aside, name), join(directory, name)))
}

function inDirectory(): Place {
  const directory = temporaryDirectory()
  const options = {
    directory,
    storage: undefined,
    wal: { segmentSize: 65_536, fileSystem: unsyncedFileSystem },
  }
  return {
    open: () => Promise.resolve({ options, close: () => Promise.resolve() }),
    loseLog: (identity) =>
      moveAside(join(directory, 'raft'), (name) =>
        identity === 'kept' ? name.endsWith('.wal') : name !== 'snapshots',
      ),
    snapshots: join(directory, 'raft', 'snapshots'),
  }
}

/** The log is in memory, so only the lock of the snapshot store keeps a second process out. */
function inCustomStorage(): Place {
  const snapshots = temporaryDirectory()
  let log = new MemStorage()
  return {
    async open() {
      const snapshotStore = await FileSnapshotStore.open({ directory: snapshots })
      const storage: AsyncStorage = { ...toAsyncStorage(log), snapshotStore }
      return {
        options: { storage, directory: undefined, wal: undefined },
        close: () => snapshotStore.close(),
      }
    },
    loseLog(identity) {
      const original = log
      log = new MemStorage()
      if (identity === 'kept') log.saveMetadata(original.metadata()!)
      return () => void (log = original)
    },
    snapshots,
  }
}

const owner = { name: 'a', cluster: 'prod' }

async function start(
  place: Place,
  { name, ...others }: { name: string; [option: string]: unknown } = owner,
): Promise<Node> {
  const { options, close } = await place.open()
  // A sole voter waits an election timeout at each restart, and cannot lose an election on a busy machine.
  const timing = 'members' in others ? {} : { electionTimeoutMs: 60, heartbeatIntervalMs: 20 }
  const member = await Member.create(name, { ...timing, ...others })
  return member.open({ ...options, onStopped: close }).catch(async (error: unknown) => {
    await close()
    throw error
  })
}

async function offline(
  place: Place,
  call: (options: never) => Promise<unknown>,
  others: object,
): Promise<unknown> {
  const { options, close } = await place.open()
  return call({ ...options, ...others } as never).finally(close)
}

/** Starts the member, and returns its counter. */
async function valueIn(place: Place, options = owner): Promise<number> {
  await using node = await start(place, options)
  return await node.read(null)
}

/** Leaves the value 5 in a snapshot, and returns a backup. */
async function fill(place: Place): Promise<Uint8Array[]> {
  await using node = await start(place)
  await node.propose(5)
  await node.snapshot()
  return await Array.fromAsync(node.backup())
}

interface Slip {
  /** Prepares the slip. The result reverses that, as a correct path would. */
  readonly prepare?: (place: Place) => Undo
  readonly attempt: (place: Place, backup: Uint8Array[]) => Promise<unknown>
  /** The code of the refusal, for a directory and for a custom storage. */
  readonly codes: readonly [string, string]
}

const mismatch = ['ERR_WAL_ID_MISMATCH', 'ERR_INVALID_OPTION'] as const
const incomplete = ['ERR_WAL_CORRUPT', 'ERR_INVALID_OPTION'] as const
const otherMember = { ...owner, name: 'b' }
const otherCluster = { ...owner, cluster: 'staging' }
const acceptDataLoss = true
const restore = (place: Place, backup: Uint8Array[]) => offline(place, restoreBackup, { ...owner, backup })

const slips: Record<string, Slip> = {
  'a start of the wrong member': { attempt: (place) => start(place, otherMember), codes: mismatch },
  'a start of the wrong cluster': { attempt: (place) => start(place, otherCluster), codes: mismatch },
  'an inspection of the wrong member': {
    attempt: (place) => offline(place, inspectLog, otherMember),
    codes: mismatch,
  },
  'an inspection of the wrong cluster': {
    attempt: (place) => offline(place, inspectLog, otherCluster),
    codes: mismatch,
  },
  'a recovery of the wrong member': {
    attempt: (place) => offline(place, recoverCluster, { ...otherMember, acceptDataLoss }),
    codes: mismatch,
  },
  'a recovery of the wrong cluster': {
    attempt: (place) => offline(place, recoverCluster, { ...otherCluster, acceptDataLoss }),
    codes: mismatch,
  },
  'a start with only the snapshots': {
    prepare: (place) => place.loseLog('lost'),
    attempt: (place) => start(place),
    codes: incomplete,
  },
  'a restore with only the snapshots': {
    prepare: (place) => place.loseLog('lost'),
    attempt: restore,
    codes: incomplete,
  },
  'a start without the log': {
    prepare: (place) => place.loseLog('kept'),
    attempt: (place) => start(place),
    codes: incomplete,
  },
  'a restore without the log': {
    prepare: (place) => place.loseLog('kept'),
    attempt: restore,
    codes: incomplete,
  },
  'an inspection without the log': {
    prepare: (place) => place.loseLog('kept'),
    attempt: (place) => offline(place, inspectLog, owner),
    codes: incomplete,
  },
  'a recovery without the log': {
    prepare: (place) => place.loseLog('kept'),
    attempt: (place) => offline(place, recoverCluster, { ...owner, acceptDataLoss }),
    codes: ['ERR_WAL_CORRUPT', 'ERR_INVALID_ARGUMENT'],
  },
  'a start without the snapshots': {
    prepare: (place) => moveAside(place.snapshots),
    attempt: (place) => start(place),
    codes: ['ERR_WAL_CORRUPT', 'ERR_WAL_CORRUPT'],
  },
  'a restore over the data': { attempt: restore, codes: ['ERR_INVALID_ARGUMENT', 'ERR_INVALID_ARGUMENT'] },
  'a second start': {
    async attempt(place) {
      await using _ = await start(place)
      await start(place)
    },
    codes: ['ERR_WAL_LOCKED', 'ERR_WAL_LOCKED'],
  },
}

describe.each([
  ['a directory', inDirectory, 0],
  ['a custom storage', inCustomStorage, 1],
] as const)('%s', (_kind, createPlace, column) => {
  test('advises a new place, and no deletion, if a failed start may have recorded a wrong name', async () => {
    const place = createPlace()
    await fill(place)
    const { message } = (await start(place, otherMember).catch((error: unknown) => error)) as Error
    expect(message).toMatch(/first start failed under a wrong name, use a new, empty (directory|storage)$/)
    expect(message).not.toMatch(/delete|remove/i)
    expect([await valueIn(createPlace(), otherMember), await valueIn(place)]).toEqual([0, 5])
  })

  test.each(Object.entries(slips))(
    'refuses %s, and keeps the data',
    async (_, { prepare, attempt, codes }) => {
      const place = createPlace()
      const backup = await fill(place)
      const undo = prepare?.(place)
      await expect(attempt(place, backup)).rejects.toMatchObject({ code: codes[column] })
      undo?.()
      expect(await valueIn(place)).toBe(5)
    },
  )

  test('refuses a start after an interrupted restore, until the restore is repeated', async () => {
    const place = createPlace()
    const backup = await fill(createPlace())
    await expect(restore(place, backup.slice(0, -1))).rejects.toMatchObject({ name: 'BackupError' })
    await expect(start(place)).rejects.toThrow('Restore the backup again')
    await restore(place, backup)
    expect(await valueIn(place)).toBe(5)
  })
})

describe('the advice for a custom storage', () => {
  test('with only its snapshots leads to a new start, or to a restore', async () => {
    const place = inCustomStorage()
    const backup = await fill(place)
    place.loseLog('lost')
    await expect(start(place)).rejects.toThrow('move the snapshot directory aside too')
    moveAside(place.snapshots)
    expect(await valueIn(place)).toBe(0)

    place.loseLog('lost')
    await expect(restore(place, backup)).rejects.toThrow('move the snapshot directory aside too')
    moveAside(place.snapshots)
    await restore(place, backup)
    expect(await valueIn(place)).toBe(5)
  })

  test('that was restored and has then lost its log leads to a restore', async () => {
    const place = inCustomStorage()
    const backup = await fill(inCustomStorage())
    await restore(place, backup)
    expect(await valueIn(place)).toBe(5)
    place.loseLog('kept')
    const advice = 'To restore a backup, use an empty storage'
    await expect(start(place)).rejects.toThrow(advice)
    await expect(restore(place, backup)).rejects.toThrow(advice)
    const empty = inCustomStorage()
    await restore(empty, backup)
    expect(await valueIn(empty)).toBe(5)
  })

  test('of another cluster renames that cluster', async () => {
    const place = inCustomStorage()
    await fill(place)
    await expect(start(place, otherCluster)).rejects.toThrow(
      /to be prod.*start it under the old name, take a backup/s,
    )
    const node = await start(place)
    const backup = await Array.fromAsync(node.backup())
    await node.stop()
    const renamed = inCustomStorage()
    await offline(renamed, restoreBackup, { name: 'a', backup })
    expect(await valueIn(renamed, otherCluster)).toBe(5)
    await expect(start(renamed)).rejects.toThrow('to be staging')
  })

  test('that was restored without a name leads to a second restore', async () => {
    const place = inCustomStorage()
    const backup = await fill(inCustomStorage())
    await offline(place, restoreBackup, { backup })
    const advice = /without `name`. Move the storage aside, with its snapshot directory/
    await expect(start(place)).rejects.toThrow(advice)
    await expect(restore(place, backup)).rejects.toThrow(advice)
    place.loseLog('lost')
    moveAside(place.snapshots)
    await restore(place, backup)
    expect(await valueIn(place)).toBe(5)
  })

  test('without its log lets one member of three rejoin, and keeps all three from starting', async () => {
    const members = { a: await freeAddress(), b: await freeAddress(), c: await freeAddress() }
    const places = { a: inCustomStorage(), b: inCustomStorage(), c: inCustomStorage() }
    const names = ['a', 'b', 'c'] as const
    const startOne = (name: keyof typeof places) => start(places[name], { name, members })
    const nodes = await Promise.all(names.map(startOne))
    await Promise.all(nodes.map((node) => node.propose(1)))
    await Promise.all(nodes.map((node) => node.stop({ transfer: false })))

    const [, ...undos] = names.map((name) => places[name].loseLog('kept'))
    for (const name of names) await expect(startOne(name)).rejects.toThrow('delete the metadata too')
    for (const undo of undos) undo()
    const [b] = await Promise.all([startOne('b'), startOne('c')])
    await b.barrier()
    places.a.loseLog('lost')
    expect(await (await startOne('a')).read(null)).toBe(3)
  })
})
