/** Backup, restore and recovery on real directories. */

import { createReadStream, createWriteStream, readdirSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { MemStorage } from 'quorate-raft'
import { inspectLog, recoverCluster, restoreBackup, verifyBackup } from 'quorate-raft/node'
import { WalStorage } from 'quorate-raft/wal'
import { expect, test } from 'vitest'
import { crc32 } from '../../src/codec/crc32.ts'
import { encodeUint32 } from '../../src/common/encoding/chunks.ts'
import { systemClock } from '../../src/common/time/clock.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { bootstrapCluster, Member, untilMembers } from './nodes.ts'

function locate({ name, directory }: Member): { readonly name: string; readonly directory: string } {
  return { name, directory }
}

test('a backup of a follower becomes a new cluster with other members', async () => {
  const { nodes } = await bootstrapCluster()
  await nodes[0].propose(5)
  const file = join(temporaryDirectory(), 'backup')
  await pipeline(nodes.find(({ name, leader }) => name !== leader)!.backup(), createWriteStream(file))
  await nodes[0].propose(100)

  const x = await Member.create('x', { cluster: 'copy' })
  await restoreBackup({ ...locate(x), cluster: 'copy', backup: createReadStream(file) })
  await x.listPeer()
  const restored = await x.open()
  const joiner = await (await Member.create('y', { cluster: 'copy', join: [x.address] })).open()
  await untilMembers(joiner, 'x:voter y:learner')
  expect((await joiner.propose(1)).result).toBe(6)
  expect(restored.status().clusterId).not.toBe(nodes[0].status().clusterId)
})

test('a restore rejects a damaged backup, a running node and existing data, and loses nothing', async () => {
  const a = await Member.create('a')
  const node = await a.open()
  await node.propose(5)
  const backup = await buffer(node.backup())
  await node.propose(1)
  await expect(restoreBackup({ ...locate(a), backup })).rejects.toMatchObject({ code: 'ERR_WAL_LOCKED' })
  await node.stop()
  await expect(restoreBackup({ ...locate(a), backup })).rejects.toThrow('already has a log')
  expect(await (await a.open()).read(null)).toBe(6)

  const x = await Member.create('x')
  const corrupt = Buffer.from(backup)
  corrupt[corrupt.length >> 1]! ^= 1
  for (const damaged of [backup.subarray(0, -1), corrupt]) {
    await expect(verifyBackup(damaged)).rejects.toMatchObject({ code: 'ERR_BACKUP' })
    await expect(restoreBackup({ ...locate(x), backup: damaged })).rejects.toMatchObject({
      code: 'ERR_BACKUP',
    })
  }
  const info = await verifyBackup(backup)
  expect(await restoreBackup({ ...locate(x), backup })).toEqual(info)
  expect(await (await x.open()).read(null)).toBe(5)
})

test('a restore from a missing file rejects instead of crashing the process', async () => {
  const x = await Member.create('x')
  const backup = createReadStream(join(x.directory, 'missing'))
  await expect(restoreBackup({ ...locate(x), backup })).rejects.toThrow('ENOENT')
})

test('a restore into a storage rejects if the stream fails before it is read', async () => {
  const backup = new PassThrough()
  const restoring = restoreBackup({ storage: new MemStorage(), name: 'x', backup })

  // Without a listener, `emit` throws, which would end the process.
  const error = new Error('the download has failed')
  backup.emit('error', error)
  backup.destroy(error)
  await expect(restoring).rejects.toBe(error)
})

test('a survivor recovers the cluster, and the others rejoin with empty directories', async () => {
  const { members, nodes } = await bootstrapCluster()
  await nodes[0].propose(5)
  const index = nodes[0].status().applied
  await Promise.all(nodes.map((node) => node.stop({ transfer: false })))
  const survivor = locate(members[0])
  expect((await inspectLog(survivor)).lastIndex).toBeGreaterThanOrEqual(index)
  await expect(recoverCluster({ ...survivor, acceptDataLoss: false })).rejects.toThrow('`acceptDataLoss`')
  await recoverCluster({ ...survivor, acceptDataLoss: true })
  expect(await (await members[0].open()).read(null)).toBe(5)
  const returned = await members[1].open({ directory: temporaryDirectory() })
  await untilMembers(returned, 'a:voter b:learner')
  expect(await returned.read(null)).toBe(5)
})

test('inspection and recovery do not create a log', async () => {
  const options = { name: 'a', directory: temporaryDirectory() }
  await expect(inspectLog(options)).rejects.toThrow('raft does not exist')
  await expect(recoverCluster({ ...options, acceptDataLoss: true })).rejects.toThrow('raft does not exist')
  expect(readdirSync(options.directory)).toEqual([])
})

test('the same functions work on a storage in place of a directory', async () => {
  const node = await (await Member.create('a')).open()
  const storage = new MemStorage()
  const { index } = await restoreBackup({ storage, name: 'x', backup: node.backup() })
  const restored = await inspectLog({ storage })
  expect(restored.lastIndex).toBeGreaterThan(index)
  await recoverCluster({ storage, acceptDataLoss: true })
  expect((await inspectLog({ storage })).lastIndex).toBeGreaterThan(restored.lastIndex)

  await expect(inspectLog({ storage: 'data' as never })).rejects.toMatchObject({ option: 'storage' })
})

test('inspection and recovery take the name of a storage, and refuse that of another member', async () => {
  const storage = new MemStorage()
  await restoreBackup({ storage, name: 'x', backup: (await (await Member.create('a')).open()).backup() })
  const restored = await inspectLog({ storage, name: 'x' })
  const metadata = storage.metadata()

  await expect(inspectLog({ storage: new MemStorage(), name: 'x' })).rejects.toThrow('It is empty')
  expect(await inspectLog({ storage: new MemStorage() })).toMatchObject({ lastIndex: 0 })

  const refusal = { code: 'ERR_INVALID_OPTION', option: 'name' }
  await expect(inspectLog({ storage, name: 'y' })).rejects.toMatchObject(refusal)
  await expect(recoverCluster({ storage, name: 'y', acceptDataLoss: true })).rejects.toMatchObject(refusal)
  expect([await inspectLog({ storage }), storage.metadata()]).toEqual([restored, metadata])

  await recoverCluster({ storage, name: 'x', directory: undefined, acceptDataLoss: true })
  expect((await inspectLog({ storage })).lastIndex).toBeGreaterThan(restored.lastIndex)
})

test('the types refuse each combination of options that the functions refuse', async () => {
  const inStorage = { name: 'a', storage: new MemStorage() }
  const inDirectory = { name: 'a', directory: temporaryDirectory() }
  const [backup, acceptDataLoss, random, clock] = [[], true, Math.random, systemClock]
  const refuses = (option: string, call: Promise<unknown>) => expect(call).rejects.toMatchObject({ option })

  // @ts-expect-error -- only one place
  await refuses('directory', inspectLog({ ...inStorage, directory: 'data' }))
  // @ts-expect-error -- only for a directory
  await refuses('wal', inspectLog({ ...inStorage, wal: {} }))
  // @ts-expect-error -- a directory needs a name
  await refuses('name', inspectLog({ directory: 'data' }))

  // @ts-expect-error -- only one place
  await refuses('directory', recoverCluster({ ...inStorage, acceptDataLoss, directory: 'data' }))
  // @ts-expect-error -- only for a directory
  await refuses('wal', recoverCluster({ ...inStorage, acceptDataLoss, wal: {} }))
  // @ts-expect-error -- only for a storage
  await refuses('id', recoverCluster({ ...inDirectory, acceptDataLoss, id: 1 }))
  // @ts-expect-error -- only for a storage
  await refuses('random', recoverCluster({ ...inDirectory, acceptDataLoss, random }))
  // @ts-expect-error -- only for a storage
  await refuses('clock', recoverCluster({ ...inDirectory, acceptDataLoss, clock }))

  // @ts-expect-error -- only one place
  await refuses('directory', restoreBackup({ ...inStorage, backup, directory: 'data' }))
  // @ts-expect-error -- only for a directory
  await refuses('wal', restoreBackup({ ...inStorage, backup, wal: {} }))
  // @ts-expect-error -- only for a storage
  await refuses('id', restoreBackup({ ...inDirectory, backup, id: 1 }))
  // @ts-expect-error -- only for a storage
  await refuses('random', restoreBackup({ ...inDirectory, backup, random }))
  // @ts-expect-error -- only for a storage
  await refuses('clock', restoreBackup({ ...inDirectory, backup, clock }))
})

test('inspection and recovery refuse a damaged snapshot, and change nothing', async () => {
  const a = await Member.create('a')
  const node = await a.open()
  await node.propose(5)
  await node.snapshot()
  await node.stop()
  const snapshots = join(a.directory, 'raft', 'snapshots')
  for (const file of readdirSync(snapshots)) truncateSync(join(snapshots, file), 10)
  const corrupt = { code: 'ERR_WAL_CORRUPT' }

  await expect(inspectLog(locate(a))).rejects.toMatchObject(corrupt)
  await expect(recoverCluster({ ...locate(a), acceptDataLoss: true })).rejects.toMatchObject(corrupt)

  const storage = await WalStorage.open({
    directory: join(a.directory, 'raft'),
    cluster: 'quorate',
    node: 'a',
  })
  await expect(inspectLog({ storage })).rejects.toMatchObject(corrupt)
  await expect(recoverCluster({ storage, acceptDataLoss: true })).rejects.toMatchObject(corrupt)
  expect(storage.hardState()?.term).toBe(node.status().term)
  await storage.close()
})

test.each(['{', '\xff', 'null', '{}', '{"index":"1"}'])('refuses the backup header %j', async (text) => {
  const header = Buffer.from(text, 'latin1')
  const crc = encodeUint32(crc32(header))
  const backup = [Buffer.from('QRTB\x03'), encodeUint32(header.length), header, crc, encodeUint32(0), crc]
  const error = { code: 'ERR_BACKUP', message: expect.stringContaining('its header') as string }

  await expect(verifyBackup(backup)).rejects.toMatchObject(error)
  await expect(restoreBackup({ storage: new MemStorage(), backup })).rejects.toMatchObject(error)
})
