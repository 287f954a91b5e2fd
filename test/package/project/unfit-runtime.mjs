// Checks that each entry point refuses this runtime before it writes anything, and prints the message.

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { MemNetwork, MemStorage, MemTransport, RawNode } from 'quorate-raft'
import { connect } from 'quorate-raft/client'
import { jsonCodec, RaftNode } from 'quorate-raft/cluster'
import { locks, map, scheduler } from 'quorate-raft/machines'
import { openNode, recoverCluster, restoreBackup } from 'quorate-raft/node'
import { TcpTransport } from 'quorate-raft/tcp'
import { startTestCluster } from 'quorate-raft/testing'

const raw = new RawNode({ id: 1, storage: MemStorage.bootstrap({ voters: [1] }) })
raw.campaign()
assert.notEqual(raw.status().role, 'follower')

const member = { name: 'a', directory: 'refused' }
const machines = { map: map(), locks: locks(), jobs: scheduler() }
const stateMachine = { apply() {}, snapshot: () => new Uint8Array(), restore() {} }
const transport = new MemTransport(new MemNetwork())
const code = 'ERR_UNSUPPORTED_RUNTIME'

assert.throws(jsonCodec, { code })
const tls = { ca: 'ca', cert: 'cert', key: 'key' }
assert.throws(() => new TcpTransport({ cluster: 'a', listen: { port: 0 }, tls }), { code })
await assert.rejects(RaftNode.start({ id: 1, storage: new MemStorage(), transport, stateMachine }), { code })
await assert.rejects(startTestCluster({ machines }), { code })
await assert.rejects(connect({ endpoints: [], machines }), { code })
await assert.rejects(restoreBackup({ ...member, backup: [] }), { code })
await assert.rejects(recoverCluster({ ...member, acceptDataLoss: true }), { code })
const error = await openNode({ ...member, machines }).catch((thrown) => thrown)
assert.equal(error.code, code)
assert(!existsSync(member.directory))
process.stdout.write(error.message)
