/**
 * One of three nodes. It proposes to add 1 every second, and prints the total.
 *
 * An unhandled error ends the program. A host such as pm2 only logs such an error, so exit explicitly there.
 */

import { MessageError, RawNode } from 'quorate-raft'
import { TcpTransport } from 'quorate-raft/tcp'
import { WalStorage } from 'quorate-raft/wal'
import { Counter, encode } from './raw-counter.ts'
import { type Application, createReadyLoop } from './ready-loop.ts'

const id = Number(process.argv[2])
const ports = [7100, 7101, 7102]

// Create the node and its transport.
const storage = await WalStorage.open({ directory: `data/raw-${id}`, cluster: 'sum', node: id })
const limit = 16 * 2 ** 20 // Bounds the leader's memory under load. By default there is no limit.
const raw = new RawNode({ id, storage, maxUncommittedSize: limit, maxInflightBytes: limit })
// Each ID has its own port, so a node that you add later has one too.
const transport = new TcpTransport({ cluster: 'sum', listen: { port: 7100 + id - 1 } })
for (const [i, port] of ports.entries()) transport.setPeer(i + 1, `127.0.0.1:${port}`)

// Restore the snapshot. The Ready loop then applies the committed entries after it again.
const machine = new Counter()
const snapshot = storage.snapshot()
// The node was never bootstrapped, or has lost its disk. Let only a node that you add start without one.
if (snapshot === 'temporarily-unavailable') throw new Error(`Node ${id} has no data`)
machine.restore(snapshot)

// Connect the transport and the Ready loop.
const app: Application = {
  restore: (saved) => machine.restore(saved),
  apply: (entry) => machine.apply(entry),
  afterReady: async () => {},
}
const loop = createReadyLoop(raw, storage, transport, app, (error) => {
  throw error
})
await transport.start(id, {
  receive: (message) => {
    try {
      raw.step(message)
    } catch (error) {
      // A fatal error is thrown again by the next tick.
      if (!(error instanceof MessageError)) throw error
      console.warn(error.message)
    }
    loop.schedule()
  },
  unreachable: (peer) => raw.reportUnreachable(peer),
  snapshotSent: (peer, outcome) => raw.reportSnapshot(peer, outcome),
})

setInterval(() => {
  raw.tick()
  loop.schedule()
}, 100)

setInterval(() => {
  console.log('total', machine.total)
  raw.propose(encode(1))
  loop.schedule()
}, 1000)
