/** One quorate node with default options. See protocol.ts for the requests and responses. */

import { randomUUID } from 'node:crypto'
import { bytesCodec } from 'quorate-raft/cluster'
import { openNode } from 'quorate-raft/node'
import { SqliteStorage } from '../../examples/custom-storage/sqlite-storage.ts'
import { nextObject, nextPayload, offer, runFor } from './load.ts'
import type { Status } from './protocol.ts'
import { serve, settings, versions } from './serve.ts'
import { type Command, CountingMachine } from './state-machine.ts'

const { commands: kind = 'bytes', liveObjects = 0, applyMs = 0, isOnSqlite, directory, ...options } = settings
/** Exported so that it stays alive. */
export const heap: object[] = Array.from({ length: liveObjects }, (_, id) => ({ id, name: `object-${id}` }))
const stateMachine = new CountingMachine(applyMs)
const common = { ...options, stateMachine, ...(kind === 'bytes' && { codecs: { command: bytesCodec } }) }
const node = isOnSqlite
  ? await openNode<Command, void, null, number>({ ...common, storage: new SqliteStorage(directory) })
  : await openNode<Command, void, null, number>({ ...common, directory })
const next = kind === 'bytes' || kind === 'json-bytes' ? nextPayload : nextObject

await serve(versions, {
  status,
  // Only for scale.ts: responds once the node has applied its whole log.
  replay: () => node.barrier({ timeoutMs: 300_000 }).then(status),
  propose: (ms, inFlight, bytes) =>
    runFor(ms, inFlight, () =>
      node.propose(next(bytes), kind === 'keyed' ? { idempotencyKey: randomUUID() } : undefined),
    ),
  offer: (ms, rate, bytes, timeoutMs) => offer(ms, rate, () => node.propose(next(bytes), { timeoutMs })),
  read: (ms, inFlight) => runFor(ms, inFlight, () => node.read(null)),
})

function status(): Status {
  const { commands, bytes, hash } = stateMachine
  const { user, system } = process.cpuUsage()
  return { commands, bytes, hash, isLeader: node.status().role === 'leader', cpuMicros: user + system }
}
