/**
 * Measures TcpTransport between two processes on loopback: framing, checksums and socket I/O.
 * A stub codec excludes encoding. The receiver acknowledges its message count once per event loop iteration.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { performance } from 'node:perf_hooks'
import { fileURLToPath } from 'node:url'
import type { PeerMessage, TransportHandler } from 'quorate'
import { type MessageCodec, TcpTransport } from 'quorate/tcp'
import type { Benchmark } from './report.ts'
import { median, roundTo, spread } from './statistics.ts'

interface TcpResult {
  readonly bench: 'tcp'
  readonly message: string
  /** Encoded size. */
  readonly messageBytes: number
  /** Maximum number of unacknowledged messages. */
  readonly inFlight: number
  /** Medians over the runs. */
  readonly messagesPerSecond: number
  readonly megabytesPerSecond: number
  /** CPU time of the sender. */
  readonly cpuMicrosPerMessage: number
  readonly spreadPercent: number
}

interface Workload {
  readonly message: 'heartbeat' | 'append 64 x 100'
  readonly inFlight: number
}

const workloads: readonly Workload[] = [
  { message: 'heartbeat', inFlight: 1 },
  { message: 'heartbeat', inFlight: 64 },
  { message: 'heartbeat', inFlight: 1024 },
  { message: 'append 64 x 100', inFlight: 1 },
  { message: 'append 64 x 100', inFlight: 16 },
  { message: 'append 64 x 100', inFlight: 256 },
]
/** Approximate sizes of the protobuf encodings. */
const encodedSizes = { heartbeat: 14, 'append 64 x 100': 20 + 64 * 110 }
const secondsPerRun = 0.5
const runs = 5

const heartbeat: PeerMessage = { type: 'MsgHeartbeat', from: 1, to: 2, term: 1, commit: 0, context: null }
const append: PeerMessage = {
  type: 'MsgApp',
  from: 1,
  to: 2,
  term: 1,
  session: null,
  prevLogIndex: 0,
  prevLogTerm: 0,
  entries: [],
  commit: 0,
}
const encoded = {
  heartbeat: new Uint8Array(encodedSizes.heartbeat),
  append: new Uint8Array(encodedSizes['append 64 x 100']),
}

/** Uses fixed buffers, except for acknowledgments, which carry the message count in `term`. */
const codec: MessageCodec = {
  encode(message) {
    if (message.type === 'MsgApp') return encoded.append
    if (message.to === 2) return encoded.heartbeat
    const bytes = Buffer.alloc(8)
    bytes.writeDoubleLE(message.type === 'MsgHeartbeat' ? message.term : 0)
    return bytes
  },
  decode(bytes) {
    if (bytes.length !== 8) return bytes.length === encodedSizes.heartbeat ? heartbeat : append
    const term = new DataView(bytes.buffer, bytes.byteOffset).getFloat64(0, true)
    return { type: 'MsgHeartbeat', from: 2, to: 1, term, commit: 0, context: null }
  },
}

export const tcpBenchmark: Benchmark<TcpResult> = {
  run: runSender,
  rows: (result) => [
    {
      message: result.message,
      bytes: result.messageBytes,
      'in flight': result.inFlight,
      'messages/s': result.messagesPerSecond,
      'MB/s': result.megabytesPerSecond,
      '± %': result.spreadPercent,
      'sender CPU µs': result.cpuMicrosPerMessage,
    },
  ],
}

async function runSender(report: (result: TcpResult) => void): Promise<void> {
  let ackListener: (count: number) => void = () => {}
  const sender = new TcpTransport({ cluster: 'bench', listen: { port: 0 }, peers: new Map(), codec })
  await sender.start(1, {
    ...defaultHandler,
    receive: (message) => ackListener('term' in message ? message.term : 0),
  })
  const child = fork(fileURLToPath(import.meta.url), ['tcp-receiver', String(sender.address?.port)])
  try {
    const port = await waitForPort(child)
    sender.setPeer(2, { host: '127.0.0.1', port })
    let total = 0
    for (const workload of workloads) {
      const run = (): Promise<Run> =>
        measure(sender, workload, total, (listener) => {
          ackListener = listener
        })
      const results: Run[] = []
      for (let i = 0; i <= runs; i++) {
        const result = await run()
        total += result.count
        // The first run is the warm-up.
        if (i > 0) results.push(result)
      }
      report(summarize(workload, results))
    }
  } finally {
    child.kill()
    await sender.stop()
  }
}

/** Runs the receiving side in the child process. `port` is the sender's port. */
export async function runTcpReceiver(port: number): Promise<void> {
  let count = 0
  let ackScheduled = false
  const peers = new Map([[1, { host: '127.0.0.1', port }]])
  const receiver = new TcpTransport({ cluster: 'bench', listen: { port: 0 }, peers, codec })
  const acknowledge = (): void => {
    ackScheduled = false
    receiver.send([{ type: 'MsgHeartbeat', from: 2, to: 1, term: count, commit: 0, context: null }])
  }
  await receiver.start(2, {
    ...defaultHandler,
    receive: () => {
      count++
      if (ackScheduled) return
      ackScheduled = true
      setImmediate(acknowledge)
    },
  })
  process.on('disconnect', () => process.exit())
  process.send?.(receiver.address?.port)
}

const defaultHandler: TransportHandler = {
  receive: () => {},
  unreachable: (peer) => {
    throw new Error(`node ${peer} cannot be reached`)
  },
  snapshotSent: () => {},
}

interface Run {
  readonly count: number
  readonly seconds: number
  readonly cpuMicros: number
}

/** Sends for `secondsPerRun`, then resolves when every message is acknowledged. */
function measure(
  sender: TcpTransport,
  { message, inFlight }: Workload,
  previouslySent: number,
  onAcknowledged: (listener: (count: number) => void) => void,
): Promise<Run> {
  return new Promise((resolve) => {
    const outgoing = message === 'heartbeat' ? heartbeat : append
    const start = performance.now()
    const cpu = process.cpuUsage()
    let sent = 0
    const send = (count: number): void => {
      sent += count
      sender.send(Array.from({ length: count }, () => outgoing))
    }
    onAcknowledged((count) => {
      const unacknowledged = sent - (count - previouslySent)
      const seconds = (performance.now() - start) / 1000
      if (seconds < secondsPerRun) send(inFlight - unacknowledged)
      else if (unacknowledged === 0) {
        const { user, system } = process.cpuUsage(cpu)
        resolve({ count: sent, seconds, cpuMicros: user + system })
      }
    })
    send(inFlight)
  })
}

function summarize({ message, inFlight }: Workload, results: readonly Run[]): TcpResult {
  const rates = results.map(({ count, seconds }) => count / seconds)
  const rate = median(rates)
  const cpu = median(results.map(({ count, cpuMicros }) => cpuMicros / count))
  return {
    bench: 'tcp',
    message,
    messageBytes: encodedSizes[message],
    inFlight,
    messagesPerSecond: Math.round(rate),
    megabytesPerSecond: roundTo((rate * encodedSizes[message]) / 1e6, 1),
    cpuMicrosPerMessage: roundTo(cpu, 2),
    spreadPercent: Math.round(spread(rates) * 100),
  }
}

function waitForPort(child: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    child.once('message', (port) => resolve(Number(port)))
    child.once('exit', (code) => reject(new Error(`The receiver exited with code ${code}`)))
  })
}
