/** `openNode` with the option `storage`. `test/support/second-storage.ts` runs the other tests on it too. */

import { once } from 'node:events'
import { createReadStream, existsSync, readdirSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { type AsyncStorage, MemNetwork, MemStorage, MemTransport } from 'quorate-raft'
import { connect } from 'quorate-raft/client'
import { RaftNode } from 'quorate-raft/cluster'
import { type MachineNode, map } from 'quorate-raft/machines'
import { inspectLog, recoverCluster, restoreBackup } from 'quorate-raft/node'
import { FileSnapshotStore } from 'quorate-raft/wal'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { runCommand } from '../../support/command.ts'
import { DiskMachine } from '../../support/disk-machine.ts'
import { until } from '../../support/recorder.ts'
import { customStorage } from '../../support/second-storage.ts'
import { counter, freeAddress, Member, secret, untilMembers } from '../nodes.ts'

const machines = { values: map<number>() }
const withMachines = { stateMachine: undefined, machines }
const onDisk = () => new DiskMachine({ synced: { items: [], records: new Map() } })

/** Opens a member on a new storage, unless the options have one. */
function open(member: Member, options: object = {}) {
  return member.open({ storage: customStorage(), directory: undefined, wal: undefined, ...options } as never)
}

function openWithMachines(member: Member, options: object = {}) {
  return open(member, { ...withMachines, ...options }) as unknown as Promise<MachineNode<typeof machines>>
}

/** Returns the output of the command in one line. */
async function run(members: readonly Member[], ...args: string[]): Promise<string> {
  const env = { QUORATE_ENDPOINTS: members.map(({ address }) => address).join(), QUORATE_SECRET: secret }
  const { out, error } = await runCommand([...args], { env })
  return (out + error).replaceAll(/\s+/g, ' ')
}

async function untilStatus(members: readonly Member[], pattern: RegExp): Promise<string> {
  return vi.waitFor(async () => {
    const out = await run(members, 'status')
    expect(out).toMatch(pattern)
    return out
  }, 30_000)
}

test.each<[string, () => object, RegExp]>([
  ['a promise', () => ({ storage: Promise.resolve() }), /`storage` to be an object with a method/],
  ['`null`', () => ({ storage: null }), /`storage` to be an object with a method/],
  ['an incomplete storage', () => ({ storage: { ...customStorage(), term: undefined } }), /method term\(\)/],
  ['no storage', () => ({ storage: undefined }), /`directory` to be a path.*or a `storage`/],
  ['an invalid name', () => ({ name: 'a/b' }), /`name` to be 1 to 128/],
  ['`wal`', () => ({ wal: {} }), /`wal` to be omitted with `storage`/],
  ['a needless directory', () => ({ directory: 'data' }), /`directory` to be omitted with `storage`/],
  ['an on-disk state machine alone', () => ({ stateMachine: onDisk() }), /`directory` to be a path, because/],
  [
    '`permissions` beside a transport',
    () => ({ transport: new MemTransport(new MemNetwork()), permissions: {} }),
    /`permissions` to be omitted with `transport`/,
  ],
])('refuses %s, and writes nothing', async (_, options, reason) => {
  const storage = customStorage()
  await expect(open(await Member.create('a'), { storage, ...options() })).rejects.toThrow(reason)
  expect(storage.metadata()).toBeNull()
})

test('refuses a directory that has a log, but not one with other files', async () => {
  const a = await Member.create('a')
  await (await a.open({ storage: undefined } as object)).stop()
  for (const directory of [a.directory, join(a.directory, 'raft')])
    await expect(open(a, { directory, stateMachine: onDisk() })).rejects.toThrow('a directory without a log')

  await open(a, { directory: join(a.directory, 'raft', 'snapshots'), stateMachine: onDisk() })
})

test('creates no directory if an option is invalid', async () => {
  const directory = join(temporaryDirectory(), 'new')
  const options = { directory, stateMachine: onDisk(), electionTimeoutMs: -1 }
  await expect(open(await Member.create('a'), options)).rejects.toThrow('`electionTimeoutMs`')
  expect(existsSync(directory)).toBe(false)
})

test('refuses the storage of another member', async () => {
  const storage = customStorage()
  await (await open(await Member.create('a'), { storage })).stop()
  await expect(open(await Member.create('b'), { storage })).rejects.toMatchObject({ option: 'name' })
})

test('refuses the storage of another cluster, also after a restore and a recovery', async () => {
  const [a, storage] = [await Member.create('a'), customStorage()]
  const refusal = { code: 'ERR_INVALID_OPTION', option: 'cluster' }
  const node = await open(a, { storage, cluster: 'staging' })
  await node.propose(5)
  const backup = await Array.fromAsync(node.backup())
  await node.stop()
  await expect(recoverCluster({ storage, cluster: 'prod', acceptDataLoss: true })).rejects.toMatchObject(
    refusal,
  )
  await recoverCluster({ storage, cluster: 'staging', acceptDataLoss: true })
  await expect(open(a, { storage, cluster: 'prod' })).rejects.toMatchObject(refusal)

  const copy = customStorage()
  await restoreBackup({ name: 'a', storage: copy, cluster: 'prod', backup })
  await expect(open(a, { storage: copy, cluster: 'staging' })).rejects.toMatchObject(refusal)
  await open(a, { storage: copy, cluster: 'prod' })
})

test('does not record the name of a cluster in which it has found no leader', async () => {
  const [a, storage] = [await Member.create('a'), customStorage()]
  const members = { a: a.address, b: await freeAddress() }
  await (await open(a, { storage, members, cluster: 'pord' })).stop()
  await expect(open(a, { storage, members, cluster: 'prod' })).resolves.toBeDefined()
})

describe('the name of the cluster', () => {
  const metadataOf = (storage: AsyncStorage) =>
    JSON.parse(Buffer.from(storage.metadata()!).toString()) as Record<string, unknown>

  /** Leaves the metadata of 1.0.0-rc.5. */
  function forgetName(storage: AsyncStorage): Promise<void> {
    return storage.writeMetadata(
      Buffer.from(JSON.stringify({ ...metadataOf(storage), clusterName: undefined })),
    )
  }

  test('is adopted by a storage without one, unless the peers reject it', async () => {
    const [a, b] = [await Member.create('a'), await Member.create('b')]
    const storage = customStorage()
    const options = { members: { a: a.address, b: b.address }, cluster: 'prod' }
    const [first] = await Promise.all([open(a, { ...options, storage }), open(b, options)])
    await first.propose(5)
    await first.stop()
    await forgetName(storage)

    const mistyped = await open(a, { ...options, storage, cluster: 'pord' })
    await until(() => a.logs.warn.some((message) => message.includes('pord')), 'the rejection')
    await mistyped.stop()
    const corrected = await open(a, { ...options, storage })
    expect(await corrected.read(null)).toBe(5)
    await corrected.stop()
    expect(metadataOf(storage)['clusterName']).toBe('prod')
  })

  test('can be corrected after a first start that could not listen, and after a rejected join', async () => {
    const [a, b] = [await Member.create('a'), await Member.create('b')]
    const [first, joiner] = [{ storage: customStorage() }, { storage: customStorage(), join: [a.address] }]
    const server = createServer().listen(Number(a.address.split(':')[1]), '127.0.0.1')
    await once(server, 'listening')
    await expect(open(a, { ...first, cluster: 'pord' })).rejects.toMatchObject({
      code: 'ERR_TRANSPORT_LISTEN',
    })
    await once(server.close(), 'close')
    await (await open(a, { ...first, cluster: 'prod', join: [b.address] })).propose(5)

    await expect(open(b, { ...joiner, cluster: 'pord', joinTimeoutMs: 100 })).rejects.toMatchObject({
      code: 'ERR_JOIN',
    })
    expect(await (await open(b, { ...joiner, cluster: 'prod' })).read(null)).toBe(5)
  })

  /** Starts a cluster of one with the value 5, which `joiner` may join. */
  async function openForJoin(member: Member, joiner: Member): Promise<void> {
    const storage = customStorage()
    await (await open(member, { storage })).stop()
    await (await open(member, { storage, join: [joiner.address] })).propose(5)
  }

  test('shows that a member that has joined has lost its log', async () => {
    const [a, b, storage] = [await Member.create('a'), await Member.create('b'), customStorage()]
    await openForJoin(a, b)
    const joined = await open(b, { storage, join: [a.address] })
    expect(await joined.read(null)).toBe(5)
    await joined.stop()

    const withoutLog = customStorage()
    await withoutLog.writeMetadata(storage.metadata()!)
    await expect(open(b, { storage: withoutLog, join: [a.address] })).rejects.toThrow('without its log')
  })

  test('is not recorded before the log, so a crash during a join does not look like a lost log', async () => {
    const [a, b, fast] = [await Member.create('a'), await Member.create('b'), customStorage()]
    await openForJoin(a, b)
    const canWrite = Promise.withResolvers<void>()
    const write = vi.fn<AsyncStorage['write']>((batch) => canWrite.promise.then(() => fast.write(batch)))
    const joined = await open(b, { storage: { ...fast, write }, join: [a.address] })
    await until(() => joined.status().leader !== null && write.mock.calls.length > 0, 'the first write')
    await setTimeout(100)
    const beforeLog = metadataOf(fast)['clusterName']
    canWrite.resolve()
    expect(beforeLog).toBeUndefined()
    await until(() => metadataOf(fast)['clusterName'] !== undefined, 'the name')
  })

  test('is kept by `RaftNode.start`, and by the offline functions without `cluster`', async () => {
    const [a, storage] = [await Member.create('a'), customStorage()]
    const transport = () => new MemTransport(new MemNetwork(), { address: 'a' })
    const withTransport = { storage, listen: undefined, tcp: undefined }
    const node = await open(a, { ...withTransport, transport: transport(), cluster: 'prod' })
    await node.propose(5)
    await node.stop()
    const options = {
      name: 'a',
      storage,
      transport: transport(),
      stateMachine: counter(),
      logger: false,
    } as const
    await (await RaftNode.start(options)).stop()
    await inspectLog({ name: 'a', storage })
    await recoverCluster({ name: 'a', storage, acceptDataLoss: true })

    await expect(open(a, { ...withTransport, transport: transport() })).rejects.toMatchObject({
      option: 'cluster',
    })
    expect(await (await open(a, { storage, cluster: 'prod' })).read(null)).toBe(5)
  })

  test('must be valid in the offline functions', async () => {
    const options = { storage: customStorage(), cluster: '' }
    const refusal = { code: 'ERR_INVALID_OPTION', option: 'cluster' }
    await expect(inspectLog(options)).rejects.toMatchObject(refusal)
    await expect(recoverCluster({ ...options, acceptDataLoss: true })).rejects.toMatchObject(refusal)
    await expect(restoreBackup({ ...options, backup: [] })).rejects.toMatchObject(refusal)
  })
})

test.each(['metadata', 'snapshot', 'lastIndex'])(
  'reports a failed %s() as a StorageError',
  async (method) => {
    const [a, intact] = [await Member.create('a'), customStorage()]
    await (await open(a, { storage: intact })).stop()
    const cause = new Error('database is locked')
    const storage = {
      ...intact,
      [method]() {
        throw cause
      },
    }
    const failure = { name: 'StorageError', code: 'ERR_STORAGE', cause }
    await expect(open(a, { storage })).rejects.toMatchObject(failure)
    await expect(inspectLog({ name: 'a', storage })).rejects.toMatchObject(failure)
    await expect(recoverCluster({ storage, acceptDataLoss: true })).rejects.toMatchObject(failure)
    if (method !== 'snapshot')
      await expect(restoreBackup({ name: 'a', storage, backup: [] })).rejects.toMatchObject(failure)
  },
)

test('a node with an id starts on a restore without `name`, which is then not to be repeated', async () => {
  const [a, storage] = [await Member.create('a'), customStorage()]
  const source = await open(a)
  await source.propose(5)
  await restoreBackup({ storage, backup: source.backup() })
  await source.stop()
  const transport = new MemTransport(new MemNetwork())
  const node = await RaftNode.start({ id: 1, storage, transport, stateMachine: counter(), logger: false })
  expect((await node.propose(1)).result).toBe(6)
  await node.stop()
  await expect(open(a, { storage })).rejects.toThrow('Use the storage that belongs to this node')
})

test('leaves the storage to the caller, after a failed start and after a stop', async () => {
  const a = await Member.create('a')
  const storage = { ...customStorage(), close: vi.fn<() => void>() }
  const onStopped = vi.fn<() => void>()
  const server = createServer().listen(Number(a.address.split(':')[1]), '127.0.0.1')
  await once(server, 'listening')
  await expect(open(a, { storage, onStopped })).rejects.toMatchObject({ code: 'ERR_TRANSPORT_LISTEN' })
  await once(server.close(), 'close')
  expect(onStopped).not.toHaveBeenCalled()

  const node = await open(a, { storage, onStopped })
  await node.propose(5)
  await node.stop()
  expect([onStopped.mock.calls.length, storage.close.mock.calls.length]).toEqual([1, 0])
  expect(readdirSync(a.directory)).toEqual([])
})

test('a member of `RaftNode.start` continues under `openNode`, and returns', async () => {
  const storage = customStorage()
  const start = () => {
    const transport = new MemTransport(new MemNetwork(), { address: 'a' })
    return RaftNode.start({ name: 'a', storage, transport, stateMachine: counter(), logger: false })
  }
  const revisions: number[] = []
  for (const next of [start, async () => open(await Member.create('a'), { storage }), start]) {
    await using node = await next()
    const { result, revision } = await node.propose(1)
    expect(result).toBe(revisions.push(revision))
  }
  expect(revisions).toEqual([1, 2, 3])
})

test('has the default quota, and revisions that start from the time', async () => {
  const before = Date.now()
  const [a, b] = [await Member.create('a'), await Member.create('b')]
  const [node, usual] = [await openWithMachines(a), await b.open(withMachines as object)]
  await node.machines.values.set('key', 1)
  expect((await node.machines.values.getEntry('key'))?.revision).toBeGreaterThan(before)
  expect(node.metrics().maxDataBytes).toBe(usual.metrics().maxDataBytes)
})

describe('an empty storage beside the snapshots of another', () => {
  const refusal = { code: 'ERR_INVALID_OPTION', option: 'storage' }

  async function withSnapshotStore() {
    const snapshotStore = await FileSnapshotStore.open({ directory: temporaryDirectory() })
    onTestFinished(() => snapshotStore.close())
    return () => ({ ...customStorage(), snapshotStore })
  }

  test('is refused by a start and by a restore, which change nothing', async () => {
    const [a, create] = [await Member.create('a'), await withSnapshotStore()]
    const [right, wrong] = [create(), create()]
    const node = await open(a, { storage: right })
    await node.propose(5)
    const backup = await Array.fromAsync(node.backup())
    await node.stop()

    await expect(open(a, { storage: wrong })).rejects.toMatchObject(refusal)
    const members = { a: a.address, b: await freeAddress() }
    await expect(open(a, { storage: wrong, members, joinTimeoutMs: 1 })).rejects.toMatchObject(refusal)
    await expect(restoreBackup({ name: 'a', storage: wrong, backup })).rejects.toMatchObject(refusal)
    expect(wrong.metadata()).toBeNull()
    expect((await (await open(a, { storage: right })).propose(1)).result).toBe(6)
  })

  test('replaces its member in a running cluster', async () => {
    const [a, b, c] = [await Member.create('a'), await Member.create('b'), await Member.create('c')]
    const members = { a: a.address, b: b.address, c: c.address }
    const create = await withSnapshotStore()
    const start = () => open(a, { members, storage: create() })
    const [node] = await Promise.all([start(), open(b, { members }), open(c, { members })])
    await node.propose(5)
    await node.stop()
    expect((await (await start()).propose(1)).result).toBe(6)
  })
})

describe('a MemStorage', () => {
  const remote = { advertise: 'a.invalid:7100', secret }

  test('is refused beyond loopback, unless it is disposable', async () => {
    const a = await Member.create('a', remote)
    const storage = new MemStorage()
    await expect(open(a, { storage })).rejects.toThrow(/`storage` to be durable.*`disposable: true`/)
    await open(a, { storage, disposable: true })
    expect(a.logs.warn).toEqual([])
  })

  test('causes a warning on loopback', async () => {
    const a = await Member.create('a', { secret })
    await open(a, { storage: new MemStorage() })
    expect(await run([a], 'status')).toContain('Warning: The storage of a is a MemStorage')
  })

  test('inside another storage is accepted', async () => {
    const a = await Member.create('a', remote)
    await open(a)
    expect(a.logs.warn).toEqual([])
  })
})

describe.each(['TCP', 'a transport object'])('over %s', (kind) => {
  test('clients and the command work, and the advice of status leads to a recovery', async () => {
    const network = new MemNetwork()
    const isTcp = kind === 'TCP'
    const listen = { a: await freeAddress(), b: await freeAddress(), c: await freeAddress() }
    const members = isTcp ? listen : { a: 'a', b: 'b', c: 'c' }
    const create = (name: keyof typeof listen) => Member.create(name, { secret, listen: listen[name] })
    const all = [await create('a'), await create('b'), await create('c')] as const
    const [a, b, c] = all
    const start = (member: Member, storage = customStorage()) => {
      const transport = isTcp ? undefined : new MemTransport(network, { address: member.name })
      return openWithMachines(member, { members, storage, transport, electionTimeoutMs: 250 })
    }
    const storage = customStorage()
    const [nodeA, nodeB, nodeC] = await Promise.all([start(a, storage), start(b), start(c)])
    await untilStatus(all, /^HEALTHY/)

    // The client fails over, and the member that has lost its storage rejoins.
    const endpoints = Object.values(listen)
    const client = await connect({ endpoints, secret, machines, logger: false, timeoutMs: 30_000 })
    onTestFinished(() => client.close({ timeoutMs: 0 }))
    await client.machines.values.set('key', 1)
    await nodeB.stop()
    await client.machines.values.set('key', 2)
    const down = await untilStatus(all, /b has been down/)
    expect(down).toContain('that storage takes the place of the directory')
    expect(down).not.toContain('No member has this address')
    const replaced = await start(b)
    await untilMembers(replaced as never, 'a:voter b:voter c:voter')
    expect(await run(all, 'map', 'get', 'values', 'key')).toMatch(/^2 /)
    const file = join(temporaryDirectory(), 'app.backup')
    await run(all, 'backup', file)
    await client.close()

    await Promise.all([replaced, nodeC].map((node) => node.stop({ transfer: false })))
    expect(await untilStatus([a], /The quorum is lost/)).toMatch(
      /`inspectLog`, `recoverCluster` and `restoreB/,
    )
    await nodeA.stop()
    await recoverCluster({ name: 'a', storage, acceptDataLoss: true })
    const recovered = await start(a, storage)
    await until(() => recovered.health() === 'ready', 'the survivor to be ready')
    expect(await (await start(b)).machines.values.get('key')).toBe(2)
    await run([a], 'member', 'remove', 'b', '--yes')
    await untilMembers(recovered as never, 'a:voter')

    const copy = customStorage()
    await restoreBackup({ name: 'x', storage: copy, backup: createReadStream(file) })
    const restored = await openWithMachines(await Member.create('x'), { storage: copy })
    expect(await restored.machines.values.get('key')).toBe(2)
  })
})

test('the offline commands name the functions for a directory without their log', async () => {
  for (const command of ['inspect', 'recover'])
    expect(await run([], command, temporaryDirectory())).toContain('`inspectLog` or `recoverCluster`')
})
