import { MemNetwork, MemStorage, MemTransport } from 'quorate-raft'
import { RaftNode } from 'quorate-raft/cluster'
import { expect, test, vi } from 'vitest'
import { readAddressLists } from '../../../src/cluster/api/address-lists.ts'
import { toAsyncStorage } from '../../../src/cluster/api/storage-adapter.ts'
import { clusterTest, ListMachine } from '../../support/node-cluster.ts'

const minimalTransport = { start() {}, send() {}, stop() {} }

test.each<[string, object]>([
  ['id', { id: 0 }],
  ['stateMachine', { stateMachine: { apply() {} } }],
  [
    'stateMachine',
    { stateMachine: Object.assign(new ListMachine(), { load() {}, begin() {}, commit() {}, rollback() {} }) },
  ],
  ['name', { id: undefined }],
  ['name', { id: undefined, name: 'a/b' }],
  ['id', { name: 'a' }],
  ['join', { join: ['b'] }],
  ['join', { id: undefined, name: 'a', join: 'b' }],
  ['join[1]', { id: undefined, name: 'a', join: ['b', ' '] }],
  ['members.b', { id: undefined, name: 'a', members: { a: 'x', b: undefined } }],
  ['members', { id: undefined, name: 'a', members: ['a', 'b'] }],
  ['members', { id: undefined, name: 'a', members: { a: 'x', b: 'x' } }],
  ['role', { id: undefined, name: 'a', role: 'learner' }],
  ['checksumIntervalMs', { checksumIntervalMs: 0 }],
  ['stateMachine', { stateMachine: Object.assign(new ListMachine(), { checksum: 0 }) }],
  ['storage', { storage: {} }],
  ['storage', { storage: Object.assign(new MemStorage(), { saveMetadata: undefined }) }],
  ['storage', { storage: { ...toAsyncStorage(new MemStorage()), writeConfState: undefined } }],
  ['transport', { transport: undefined }],
  ['transport', { transport: minimalTransport }],
  ['clock', { clock: { now: () => 0 } }],
  ['random', { random: 4 }],
  ['logger', { logger: () => {} }],
  ['electionTimeout', { electionTimeout: 500 }],
  ['electionTimeoutMs', { electionTimeoutMs: 149, heartbeatIntervalMs: 50 }],
  ['heartbeatIntervalMs', { heartbeatIntervalMs: 0.5 }],
  ['timeoutMs', { timeoutMs: 0 }],
  ['snapshots.maxRate', { snapshots: { maxRate: NaN } }],
  ['maxPendingBytes', { maxPendingBytes: '1' }],
  ['maxCommandBytes', { transport: { ...minimalTransport, request() {}, maxMessageBytes: 65_536 } }],
  ['leases', { leases: 1 }],
  ['forward', { forward: false }],
  ['bootstrap', { bootstrap: true }],
  ['bootstrap.voters', { bootstrap: { voters: [2, 3] } }],
  ['bootstrap.voters', { bootstrap: { voters: [1, 1] } }],
  ['bootstrap.voters', { bootstrap: {} }],
  ['bootstrap.learners', { bootstrap: { voters: [1], learners: [2] } }],
  ['bootstrap.addresses', { bootstrap: { voters: [1], addresses: new Map([[1, 'a']]) } }],
  ['codecs.query', { codecs: { query: {} } }],
  ['codecs.command', { codecs: { command: JSON } }],
  ['codecs.result', { codecs: { result: {} } }],
  ['snapshots', { snapshots: true }],
  ['snapshots.every', { snapshots: { every: 1 } }],
  ['snapshots.everyEntries', { snapshots: { everyEntries: 0 } }],
  ['snapshots.everyBytes', { snapshots: { everyBytes: 1.5 } }],
  ['snapshots.minRatio', { snapshots: { minRatio: -1 } }],
  ['snapshots.trailingEntries', { snapshots: { trailingEntries: -1 } }],
  ['snapshots.maxRetainedBytes', { snapshots: { maxRetainedBytes: -1 } }],
  ['raft.electionTick', { raft: { electionTick: 10 } }],
  ['raft.trace', { raft: { trace: true } }],
  ['maxInflightMsgs', { raft: { maxInflightMsgs: 0 } }],
])('start rejects an invalid or unknown %s (%#)', async (option, invalid) => {
  const transport = new MemTransport(new MemNetwork())
  const valid = { id: 1, stateMachine: new ListMachine(), storage: new MemStorage(), transport }
  await expect(RaftNode.start({ ...valid, ...invalid })).rejects.toMatchObject({
    name: 'OptionsError',
    option,
  })
})

clusterTest('a Storage may have helpers that are named like methods of AsyncStorage', async (cluster) => {
  const helper = vi.fn()
  const storage = Object.assign(new MemStorage(), {
    write: helper,
    writeSnapshot: helper,
    writeMetadata: helper,
  })
  const node = await cluster.start(1, { storage })
  await node.propose('a')
  await node.snapshot()
  expect(helper).not.toHaveBeenCalled()
})

test('an AsyncStorage that extends a Storage is written asynchronously', () => {
  const methods = { write: vi.fn(), writeSnapshot: vi.fn(), writeConfState: vi.fn(), writeMetadata: vi.fn() }
  const storage = Object.assign(new MemStorage(), methods)
  void toAsyncStorage(storage).writeMetadata(Uint8Array.of(1))
  expect(methods.writeMetadata).toHaveBeenCalledOnce()
  expect(storage.metadata()).toBeNull()
})

for (const names of [['load', 'commit'], ['begin', 'commit', 'rollback'], ['attachNode']])
  clusterTest(`a state machine may have helpers named ${names.join(', ')}`, async (cluster) => {
    const helper = vi.fn()
    const helpers = Object.fromEntries(names.map((name) => [name, helper]))
    const node = await cluster.bootstrap(1, { machine: () => Object.assign(new ListMachine(), helpers) })
    await node.propose('a')
    expect(helper).not.toHaveBeenCalled()
  })

for (const names of [
  ['load', 'begin', 'commit'],
  ['begin', 'commit', 'rollback', 'sync'],
])
  clusterTest(`a durable state machine with only ${names.join(', ')} is refused`, async (cluster) => {
    const methods = Object.fromEntries(names.map((name) => [name, vi.fn()]))
    const machine = () => Object.assign(new ListMachine(), methods)
    await expect(cluster.bootstrap(1, { machine })).rejects.toMatchObject({ option: 'stateMachine' })
  })

test('the entries of `members` and `join` are trimmed before they are compared', () => {
  expect(readAddressLists({ members: { a: ' x\r' }, join: ['y', ' z'] })).toEqual({
    members: { a: 'x' },
    join: ['y', 'z'],
  })
  expect(() => readAddressLists({ members: { a: 'x', b: ' x' } })).toThrow('a and b both have "x"')
})
