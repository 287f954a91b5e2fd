/** One quorate node with default options. See protocol.ts for the requests and responses. */

import { bytesCodec } from 'quorate'
import { openNode } from 'quorate/node'
import { nextPayload, runFor } from './load.ts'
import type { Status } from './protocol.ts'
import { serve, settings, versions } from './serve.ts'
import { CountingMachine } from './state-machine.ts'

const stateMachine = new CountingMachine()
// Without forwarding, a change of leader fails the run instead of distorting it.
const node = await openNode<Uint8Array, void, null, number>({
  ...settings,
  stateMachine,
  codecs: { command: bytesCodec },
  forward: false,
})

await serve(versions, {
  status,
  // Only for scale.ts: responds once the node has applied its whole log.
  replay: () => node.barrier({ timeoutMs: 300_000 }).then(status),
  propose: (ms, inFlight, bytes) => runFor(ms, inFlight, () => node.propose(nextPayload(bytes))),
  read: (ms, inFlight) => runFor(ms, inFlight, () => node.read(null)),
})

function status(): Status {
  const { commands, bytes, hash } = stateMachine
  const { user, system } = process.cpuUsage()
  return { commands, bytes, hash, leaders: Number(node.leader === node.id), cpuMicros: user + system }
}
