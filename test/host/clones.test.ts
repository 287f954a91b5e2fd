import { SimulatedFileSystem } from 'quorate/sim'
import { MemTransport } from 'quorate'
import { SharedWal } from 'quorate/wal'
import { expect } from 'vitest'
import { concatChunks } from '../../src/node/util/chunks.ts'
import type { TestNode } from '../support/driver-cluster.ts'
import { hostTest } from '../support/host-cluster.ts'

const open = (fileSystem: SimulatedFileSystem): Promise<SharedWal> =>
  SharedWal.open({
    directory: '/wal',
    cluster: 'test',
    node: 'b',
    segmentSize: 65_536,
    fileSystem,
    onWarning() {},
  })

// The catalog is idle throughout, so only the writes of the group tell the copy from a restart.
for (const [situation, waitMs, isOriginalUp] of [
  ['a clone', 3000, true],
  ['a disk that was rolled back', 3000, false],
  ['a disk that was rolled back past a write too recent to be reported', 0, false],
] as const)
  hostTest(`a host on ${situation} is shut out with its replicas`, async (cluster) => {
    const disk = new SimulatedFileSystem()
    const storage = await open(disk)
    const [a, b] = await Promise.all([
      cluster.start('a'),
      cluster.start('b', { storage }),
      cluster.start('c'),
    ])
    await a.createGroup('g')
    const group = await a.group('g')
    await group.propose('kept')
    await group.transferLeadership('a')
    await cluster.sleep(5000)
    const copy = await open(disk.durableCopy(() => true))
    await (await b.group('g')).propose('lost')
    await cluster.sleep(waitMs)
    if (!isOriginalUp) cluster.crash('b')

    for (const start of ['first', 'second']) {
      const nodes: TestNode[] = []
      const onReplicaStarted = (_: string, node: TestNode) => void nodes.push(node)
      const host = await cluster.start('b', { storage: copy, onReplicaStarted })
      if (start === 'first') await cluster.until(() => host.health() === 'shut-out')
      const node = await host.group('g')
      expect(host.health()).toBe('shut-out')
      for (const refusing of [node, ...nodes])
        for (const request of [
          () => refusing.propose('x'),
          () => refusing.read(null, { consistency: 'local' }),
        ])
          await expect(request()).rejects.toMatchObject({ reason: 'shut-out' })
      expect(Buffer.from(await concatChunks(node.backup({ consistency: 'local' }))).includes('"kept"')).toBe(
        true,
      )
      await host.stop()
    }
    if (isOriginalUp) cluster.crash('c')
    await group.propose('later', { timeoutMs: 20_000 })
    expect(await group.read(null)).toEqual(['kept', 'lost', 'later'])
  })

hostTest('a host ignores the groups of an old copy that never learns of it', async (cluster) => {
  const disk = new SimulatedFileSystem()
  const storage = await open(disk)
  const [a, b] = await Promise.all([cluster.start('a'), cluster.start('b', { storage }), cluster.start('c')])
  await a.createGroup('g')
  await cluster.sleep(5000)
  const copy = await open(disk.durableCopy())
  await b.createGroup('other')
  await cluster.sleep(3000)
  const group = await a.group('g')
  for (const name of ['b', 'c']) cluster.crash(name)
  // The copy receives neither hellos nor descriptions.
  const transport = new MemTransport(cluster.network, { address: 'b' })
  const [request, start] = [transport.request.bind(transport), transport.start.bind(transport)]
  const unlessHello = <T>(bytes: Uint8Array, send: () => T): T | Promise<never> =>
    Buffer.from(bytes).includes('"type":"hello"') ? Promise.reject(new Error('lost')) : send()
  transport.discover = () => Promise.reject(new Error('lost'))
  transport.request = (to, bytes) => unlessHello(bytes, () => request(to, bytes))
  transport.start = (self, handler) =>
    start(self, {
      ...handler,
      handleRequest: (peer, bytes) =>
        unlessHello(bytes, () => handler.handleRequest?.(peer, bytes) as Promise<Uint8Array>),
    })
  const old = await cluster.start('b', { storage: copy, transport })
  await expect(group.propose('x', { timeoutMs: 20_000 })).rejects.toThrow('timed out')
  expect(old.health()).toBe('no-quorum')
})
