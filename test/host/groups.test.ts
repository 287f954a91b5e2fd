import { OutcomeUnknownError } from 'quorate'
import { MemSharedStorage, type SharedStorage } from 'quorate/host'
import { describe, expect, vi } from 'vitest'
import { WalError } from '../../src/storage/fs/wal-error.ts'
import { ListMachine, type TestNode } from '../support/driver-cluster.ts'
import { groupNames, hostTest } from '../support/host-cluster.ts'

async function backupOf(node: TestNode): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  for await (const chunk of node.backup()) chunks.push(chunk)
  return Buffer.concat(chunks)
}

describe('creating and deleting groups', () => {
  hostTest(
    'a group that is created on one host is usable on all, without an election timeout',
    async (cluster) => {
      const [a, b, c] = await cluster.bootstrap()
      const start = cluster.time.now
      expect(await a.createGroup('orders')).toEqual({
        name: 'orders',
        hosts: ['a', 'b', 'c'],
        target: ['a', 'b', 'c'],
        replicaCount: 3,
        isMoving: false,
      })
      await (await b.group('orders')).propose('x')
      expect(await (await c.group('orders')).read(null)).toEqual(['x'])
      expect(cluster.time.now - start).toBeLessThan(1000)
      expect([...cluster.machines.values()].flatMap(({ logs }) => logs)).toEqual([])
    },
  )

  hostTest('groups have separate states, and their leaders start out even', async (cluster) => {
    const hosts = await cluster.bootstrap(groupNames(6))
    expect(hosts.map((host) => host.metrics().leaders)).toEqual([2, 2, 2])
    for (const name of groupNames(6)) await (await hosts[0].group(name)).propose(name)
    for (const name of groupNames(6)) expect(await (await hosts[1].group(name)).read(null)).toEqual([name])
  })

  hostTest('rejects invalid, duplicate and unknown names', async (cluster) => {
    const [a, b] = await cluster.bootstrap(['orders'])
    for (const name of ['', '.', '..', '../x', 'a/b', 'a\\b', '.catalog', 'a@1', 'x'.repeat(129), 7 as never])
      await expect(a.createGroup(name)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
    await (await a.group('orders')).propose('x')
    await expect(b.createGroup('orders')).rejects.toMatchObject({ code: 'ERR_GROUP', reason: 'exists' })
    await b.createGroup('orders', { ifNotExists: true })
    expect(await (await b.group('orders')).read(null)).toEqual(['x'])
    await expect(a.group('other')).rejects.toMatchObject({ reason: 'unknown' })
    await expect(a.deleteGroup('other')).rejects.toMatchObject({ reason: 'unknown' })
    await expect(a.createGroup('other', { hosts: ['a', 'z'] })).rejects.toMatchObject({
      reason: 'unknown-host',
    })
    await expect(a.createGroup('other', { hosts: ['a', 'a'] })).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
    })
  })

  hostTest(
    'a group is bootstrapped even if restoring its initial state takes several timeouts',
    async (cluster) => {
      cluster.options = {
        stateMachine: () => Object.assign(new ListMachine(), { restore: () => cluster.sleep(3000) }),
      }
      const [a] = await cluster.bootstrap(['g'])
      await (await a.group('g')).propose('x')
    },
  )

  hostTest('concurrent creations on different hosts yield one group', async (cluster) => {
    const hosts = await cluster.bootstrap()
    const results = await Promise.allSettled(hosts.map((host) => host.createGroup('g')))
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  })

  hostTest('a host without a replica names the hosts that have one', async (cluster) => {
    const [a, , c] = await cluster.bootstrap()
    await a.createGroup('g', { hosts: ['a', 'b'] })
    await expect(c.group('g')).rejects.toMatchObject({ reason: 'not-hosted', hosts: ['a', 'b'] })
  })

  hostTest('deletes a group everywhere, including on a host that was down', async (cluster) => {
    const calls: string[] = []
    cluster.options = {
      onReplicaStopped: (group) => void calls.push(`stopped ${group}`),
      onReplicaDeleted: (group) => void calls.push(`deleted ${group}`),
    }
    const [a] = await cluster.bootstrap(['g'])
    cluster.crash('c')
    await a.deleteGroup('g')
    expect(calls.slice(0, 2)).toContain('stopped g')
    await a.deleteGroup('g')
    const c = await cluster.start('c')
    await cluster.until(() => calls.filter((call) => call === 'deleted g').length === 3)
    await cluster.sleep(100)
    for (const { storage } of cluster.machines.values()) expect(storage.logs()).toEqual(['.catalog'])
    await expect(c.group('g')).rejects.toMatchObject({ reason: 'deleted' })
  })

  hostTest('does not start a replica whose database was deleted just before a crash', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    cluster.crash('c')
    await cluster.start('c', { onReplicaDeleted: () => new Promise(() => cluster.crash('c')) })
    await a.deleteGroup('g')
    await cluster.until(() => cluster.machine('c').host === null)
    cluster.network.isolate('c')
    const calls: string[] = []
    await cluster.start('c', {
      stateMachine: () => void calls.push('opened'),
      onReplicaDeleted: () => void calls.push('deleted'),
    })
    expect(calls).toEqual(['deleted'])
    expect(cluster.machine('c').storage.logs()).toEqual(['.catalog'])
  })

  hostTest('deletes a database that was created just before a crash', async (cluster) => {
    const [a] = await cluster.bootstrap()
    cluster.crash('c')
    await cluster.start('c', { stateMachine: () => new Promise(() => cluster.crash('c')) })
    await a.createGroup('g')
    await cluster.until(() => cluster.machine('c').host === null)
    await a.deleteGroup('g')
    const deleted: string[] = []
    await cluster.start('c', { onReplicaDeleted: (group) => void deleted.push(group) })
    await cluster.until(() => deleted.length > 0)
    expect(deleted).toEqual(['g'])
  })

  hostTest(
    'reuses a name only on request, and an old replica cannot affect the new group',
    async (cluster) => {
      const [a, , c] = await cluster.bootstrap(['g'])
      await (await c.group('g')).propose('old')
      cluster.network.isolate('c')
      await a.deleteGroup('g')
      await expect(a.createGroup('g', { ifNotExists: true })).rejects.toMatchObject({ reason: 'deleted' })
      await a.createGroup('g', { reuseName: true })
      await (await a.group('g')).propose('new')
      const late = (await c.group('g')).propose('late').catch((error: unknown) => error)
      cluster.network.heal()
      expect(await late).toBeInstanceOf(Error)
      await cluster.quiesced()
      expect(await (await c.group('g')).read(null)).toEqual(['new'])
    },
  )

  hostTest('replaying the catalog does not recreate a deleted replica', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    await a.deleteGroup('g')
    await cluster.sleep(500)
    const started: string[] = []
    cluster.crash('a')
    await cluster.start('a', { onReplicaStarted: (group) => void started.push(group) })
    await cluster.sleep(5000)
    expect(started).toEqual([])
  })
})

describe('backups', () => {
  hostTest('a repeated call completes a restore whose outcome was unknown', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    await (await a.group('g')).propose('x')
    const backup = await backupOf(await a.group('g'))
    let unknown = 0
    for (let ms = 1; ms < 12; ms++) {
      const controller = new AbortController()
      void cluster.sleep(ms).then(() => controller.abort())
      const first = await a
        .createGroup(`r${ms}`, { backup, signal: controller.signal })
        .catch((error: unknown) => error)
      if (!(first instanceof OutcomeUnknownError)) continue
      unknown++
      await cluster.sleep(500)
      await a.createGroup(`r${ms}`, { backup })
      expect(await (await a.group(`r${ms}`)).read(null)).toEqual(['x'])
      await expect(a.createGroup(`r${ms}`, { backup })).rejects.toMatchObject({ reason: 'exists' })
    }
    expect(unknown).toBeGreaterThan(0)
  })

  hostTest('the name of a deleted group stays protected after a failed restore', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    await a.deleteGroup('g')
    await expect(a.createGroup('g', { reuseName: true, backup: new Uint8Array(9) })).rejects.toMatchObject({
      code: 'ERR_BACKUP',
    })
    await expect(a.createGroup('g')).rejects.toMatchObject({ reason: 'deleted' })
  })

  hostTest(
    'creates a group from a backup, and leaves the name free if the backup is corrupt',
    async (cluster) => {
      const [a, b] = await cluster.bootstrap(['g'])
      const node = await a.group('g')
      await node.propose('x')
      const backup = await backupOf(node)
      await expect(b.createGroup('copy', { backup: backup.subarray(0, -1) })).rejects.toMatchObject({
        code: 'ERR_BACKUP',
      })
      await expect(b.createGroup('copy', { backup, hosts: ['a'] })).rejects.toMatchObject({
        code: 'ERR_INVALID_OPTION',
      })
      expect(await b.createGroup('copy', { backup })).toMatchObject({ hosts: ['b'], target: ['a', 'b', 'c'] })
      await cluster.quiesced()
      for (const name of ['a', 'b', 'c']) cluster.crash(name)
      const [restarted] = await Promise.all([cluster.start('a'), cluster.start('b')])
      expect(await (await restarted.group('copy')).read(null)).toEqual(['x'])
    },
  )
})

describe('stopping and restarting', () => {
  hostTest('reopens all groups after a restart of the cluster', async (cluster) => {
    const before = await cluster.bootstrap(groupNames(5))
    for (const name of groupNames(5)) await (await before[0].group(name)).propose(name)
    await Promise.all(before.map((host) => host.stop()))
    await before[0].stopped
    const [, b] = await cluster.bootstrap()
    for (const name of groupNames(5)) expect(await (await b.group(name)).read(null)).toEqual([name])
    expect(cluster.replicas('g0').map((node) => node.health())).toEqual(['ready', 'ready', 'ready'])
  })

  hostTest('a group works while the catalog has no quorum', async (cluster) => {
    const [a] = await cluster.bootstrap()
    await a.createGroup('g', { hosts: ['a'] })
    await (await a.group('g')).propose('x')
    for (const name of ['a', 'b', 'c']) cluster.crash(name)
    const restarted = await cluster.start('a')
    expect((await (await restarted.group('g')).propose('y')).result).toBe(2)
    await expect(restarted.createGroup('h')).rejects.toMatchObject({ code: 'ERR_REFUSED', reason: 'timeout' })
  })

  hostTest('a restarted host does not serve a group that was deleted while it was down', async (cluster) => {
    const [a, , c] = await cluster.bootstrap()
    await c.createGroup('g', { hosts: ['c'] })
    await (await c.group('g')).propose('x')
    cluster.crash('c')
    await cluster.sleep(3000)
    await a.deleteGroup('g')
    await expect((await cluster.start('c')).group('g')).rejects.toMatchObject({ reason: 'deleted' })
  })

  hostTest('a replica that is slow to load does not delay the host', async (cluster) => {
    await cluster.bootstrap(['g0', 'g1'])
    cluster.crash('a')
    const start = cluster.time.now
    const a = await cluster.start('a', {
      stateMachine: (group) => cluster.sleep(group === 'g0' ? 8000 : 1).then(() => new ListMachine()),
    })
    await (await a.group('g1')).propose('x')
    expect(cluster.time.now - start).toBeLessThan(8000)
    await (await a.group('g0')).propose('x')
  })

  hostTest('stops and starts one replica', async (cluster) => {
    const [a, b] = await cluster.bootstrap(['g'])
    await a.stopGroup('g')
    await expect(a.group('g')).rejects.toMatchObject({ reason: 'stopped', hosts: ['b', 'c'] })
    await (await b.group('g')).propose('x')
    await cluster.quiesced()
    expect(a.metrics().undeliverableMessages).toBeGreaterThan(0)
    await a.startGroup('g')
    await cluster.quiesced()
    expect(await (await a.group('g')).read(null, { consistency: 'local' })).toEqual(['x'])
  })

  hostTest('keeps the data of a stored group that the factory does not know', async (cluster) => {
    const [a] = await cluster.bootstrap()
    for (const name of ['old', 'other']) await a.createGroup(name, { hosts: ['a'] })
    for (const name of ['old', 'other']) await (await a.group(name)).propose(name)
    await a.stop()
    let isKnown = false
    const restarted = await cluster.start('a', {
      stateMachine: (group) => (group === 'other' || isKnown ? new ListMachine() : undefined),
    })
    await expect(restarted.group('old')).rejects.toMatchObject({
      reason: 'stopped',
      cause: { reason: 'no-state-machine' },
    })
    await expect(restarted.startGroup('old')).rejects.toMatchObject({ reason: 'no-state-machine' })
    expect(restarted.metrics().failed).toBe(1)
    expect(cluster.machine('a').logs.join()).toMatch(/old: Cannot start the replica/)
    expect(await (await restarted.group('other')).read(null)).toEqual(['other'])
    isKnown = true
    await restarted.startGroup('old')
    expect(await (await restarted.group('old')).read(null)).toEqual(['old'])
  })
})

describe('isolation between groups', () => {
  hostTest('a state machine that throws stops only its replica', async (cluster) => {
    await cluster.bootstrap(['g0', 'g1'])
    cluster.crash('a')
    const failing = Object.assign(new ListMachine(), { apply: () => JSON.parse('{') as unknown })
    const a = await cluster.start('a', {
      stateMachine: (group) => (group === 'g0' ? failing : new ListMachine()),
    })
    await (await (cluster.machine('b').host ?? a).group('g0')).propose('x')
    await cluster.quiesced()
    expect(a.replicas().map(({ state }) => state)).toEqual(['failed', 'running'])
    await expect(a.group('g0')).rejects.toMatchObject({
      reason: 'stopped',
      cause: { code: 'ERR_STATE_MACHINE' },
    })
    await (await a.group('g1')).propose('x')
  })

  hostTest('a stalled group cannot use the memory that is reserved for the others', async (cluster) => {
    const stalled = () => Object.assign(new ListMachine(), { apply: () => new Promise(() => {}) })
    cluster.options = {
      maxHostPendingBytes: 10_000,
      stateMachine: (group) => (group === 'g0' ? stalled() : new ListMachine()),
    }
    const [a] = await cluster.bootstrap(['g0', 'g1'])
    const slow = await a.group('g0')
    const proposals = Array.from({ length: 20 }, () =>
      slow.propose('x'.repeat(1000)).catch((error: unknown) => error),
    )
    expect(await proposals.at(-1)).toMatchObject({ reason: 'overloaded' })
    expect(a.metrics().pendingBytes).toBeLessThanOrEqual(5000)
    await (await a.group('g1')).propose('x'.repeat(1000))
    await Promise.all(proposals)
    expect(a.metrics().pendingBytes).toBe(0)
  })

  hostTest('limits the snapshots that are taken at once', async (cluster) => {
    let [running, highest] = [0, 0]
    const [a] = await cluster.bootstrap()
    await a.stop()
    const snapshot = async () => {
      highest = Math.max(highest, ++running)
      await cluster.sleep(100)
      running--
      return Buffer.from('[]')
    }
    const stateMachine = () => Object.assign(new ListMachine(), { snapshot })
    const host = await cluster.start('a', { maxConcurrentSnapshots: 2, stateMachine })
    for (const name of groupNames(6)) await host.createGroup(name, { hosts: ['a'] })
    const nodes = await Promise.all(groupNames(6).map((name) => host.group(name)))
    await Promise.all(nodes.map((node) => node.propose('x')))
    highest = 0
    await Promise.all(nodes.map((node) => node.snapshot()))
    expect(highest).toBe(2)
  })

  hostTest('a replica that cannot open a file does not stop the host', async (cluster) => {
    const [a] = await cluster.bootstrap(['g0', 'g1'])
    await a.stopGroup('g0')
    const { storage } = cluster.machine('a')
    const log = storage.log(storage.logs().find((name) => name.startsWith('g0@')) as string)
    const cause = Object.assign(new Error('too many open files'), { code: 'EMFILE' })
    const error = new WalError('ERR_WAL_FAILED', 'Cannot read a snapshot', {}, cause)
    const spy = vi.spyOn(log, 'snapshot').mockImplementation(() => {
      throw error
    })
    await expect(a.startGroup('g0')).rejects.toThrow('Cannot read a snapshot')
    await (await a.group('g1')).propose('x')
    spy.mockRestore()
    await a.startGroup('g0')
    expect(a.metrics().failed).toBe(0)
  })

  hostTest('stop does not wait longer than its timeouts for a replica that is starting', async (cluster) => {
    const host = await cluster.start('a', { members: undefined, stateMachine: () => new Promise(() => {}) })
    await host.createGroup('g')
    await cluster.until(() => host.replicas().length === 1)
    const queued = Promise.allSettled([host.stopGroup('g'), host.startGroup('g')])
    await expect(host.stop({ writeTimeoutMs: 1000 })).rejects.toMatchObject({ name: 'ShutdownTimeoutError' })
    await host.stopped
    const refused = { status: 'rejected', reason: { reason: 'stopped' } }
    expect(await queued).toMatchObject([refused, refused])
  })

  hostTest('a snapshot that hangs does not block those of other groups for long', async (cluster) => {
    const hanging = new ListMachine()
    const stateMachine = (group: string) => (group === 'g0' ? hanging : new ListMachine())
    const host = await cluster.start('a', { members: undefined, maxConcurrentSnapshots: 1, stateMachine })
    for (const name of ['g0', 'g1']) await host.createGroup(name)
    const [first, second] = await Promise.all([host.group('g0'), host.group('g1')])
    await Promise.all([first.propose('x'), second.propose('x')])
    hanging.snapshot = () => new Promise(() => {})
    void first.snapshot()
    await second.snapshot({ timeoutMs: 12_000 })
  })

  hostTest('a full disk stops the host with the error of the storage', async (cluster) => {
    const inner = new MemSharedStorage()
    let isFull = false
    const full = new WalError('ERR_WAL_FULL', 'The disk is full', { file: '/data' })
    const storage: SharedStorage = {
      logs: () => inner.logs(),
      deleteLog: (name) => inner.deleteLog(name),
      log(name) {
        const log = inner.log(name)
        return {
          ...log,
          write: (batch) => (isFull && name !== '.catalog' ? Promise.reject(full) : log.write(batch)),
        }
      },
    }
    const host = await cluster.start('a', { storage, members: undefined })
    for (const name of ['g0', 'g1']) await host.createGroup(name)
    await (await host.group('g0')).propose('kept')
    isFull = true
    await expect((await host.group('g0')).propose('x')).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
    await expect(host.stopped).rejects.toBe(full)
    isFull = false
    const restarted = await cluster.start('a', { storage, members: undefined })
    expect(await (await restarted.group('g0')).read(null)).toEqual(['kept'])
  })
})
