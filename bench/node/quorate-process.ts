/** One quorate node with default options. See protocol.ts for the requests and responses. */

import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { bytesCodec, type StateMachine } from 'quorate'
import { openNode } from 'quorate/node'
import type { State, Status, Turn } from './protocol.ts'
import { serve, settings } from './serve.ts'

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly version: string }
/** Payloads are consecutive slices of this buffer, as in go/main.go. */
const pool = randomBytes(4 * 1024 * 1024)
let sequence = 0

const state = { commands: 0, bytes: 0, hash: 0 } satisfies State
const stateMachine: StateMachine<Uint8Array, void, null, number> = {
  apply(command) {
    state.commands++
    state.bytes += command.length
    state.hash = (state.hash * 31 + (command[0] as number) * 256 + (command[1] as number)) >>> 0
  },
  query: () => state.commands,
  snapshot: () => Buffer.from(JSON.stringify(state)),
  restore(snapshot) {
    Object.assign(state, JSON.parse(Buffer.from(snapshot).toString()))
  },
}

// Without forwarding, a change of leader fails the run instead of distorting it.
const node = await openNode({ ...settings, stateMachine, codecs: { command: bytesCodec }, forward: false })

await serve(
  { version, runtime: `Node ${process.version}` },
  {
    status,
    // Only for scale.ts: responds once the node has applied its whole log.
    replay: () => node.barrier({ timeoutMs: 300_000 }).then(status),
    propose: (ms, inFlight, bytes) =>
      runFor(ms, inFlight, () => {
        const offset = (sequence++ % Math.floor(pool.length / bytes)) * bytes
        return node.propose(pool.subarray(offset, offset + bytes))
      }),
    read: (ms, inFlight) => runFor(ms, inFlight, () => node.read(null)),
  },
)

function status(): Status {
  const { user, system } = process.cpuUsage()
  return { ...state, isLeader: node.leader === node.id, cpuMicros: user + system }
}

/** Keeps `inFlight` operations running for `ms`, then waits for the remaining ones. */
async function runFor(ms: number, inFlight: number, operation: () => Promise<unknown>): Promise<Turn> {
  const delay = monitorEventLoopDelay({ resolution: 1 })
  delay.enable()
  const start = performance.now()
  let operations = 0
  const caller = async (): Promise<void> => {
    for (; performance.now() - start < ms; operations++) await operation()
  }
  await Promise.all(Array.from({ length: inFlight }, caller))
  const wallMicros = Math.round((performance.now() - start) * 1000)
  delay.disable()
  return { operations, wallMicros, eventLoopDelay: { p99: delay.percentile(99) / 1e6, max: delay.max / 1e6 } }
}
