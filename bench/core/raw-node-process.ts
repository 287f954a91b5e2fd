/**
 * The worker for quorate: `raw-node-process [--no-coalescing]`. See protocol.ts for the requests and
 * responses.
 */

import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { respond } from '../worker.ts'
import { Cluster } from './cluster.ts'

const entriesPerClockRead = 500
const coalesceAppends = !process.argv.includes('--no-coalescing')

await serve()

/** Serves requests until stdin closes. */
async function serve(): Promise<void> {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly version: string }
  respond({ version, runtime: `Node ${process.version}` })
  let cluster: Cluster | null = null
  for await (const line of createInterface({ input: process.stdin })) {
    const [command, ...args] = line.split(' ')
    const [firstArg = 0, inFlight = 0, payloadBytes = 0, compactEvery = 0] = args.map(Number)
    if (command === 'load') {
      cluster = new Cluster({ nodes: firstArg, inFlight, payloadBytes, compactEvery, coalesceAppends })
      respond({ nodes: firstArg })
    } else if (cluster === null) throw new Error(`Expected a load request, got "${line}"`)
    else if (command === 'run') respond(runFor(cluster, firstArg * 1000))
    else throw new Error(`Unknown request "${line}"`)
  }
}

/** Runs the cluster for `micros` microseconds of CPU time. */
function runFor(cluster: Cluster, micros: number): object {
  const before = cluster.committed
  const cpuStart = cpuMicros()
  while (cpuMicros() - cpuStart < micros) cluster.run(entriesPerClockRead)
  cluster.drain()
  return {
    entries: cluster.committed - before,
    cpuMicros: cpuMicros() - cpuStart,
    applied: cluster.machines.map((machine) => machine.applied),
    payloadBytes: cluster.machines.map((machine) => machine.payloadBytes),
  }
}

/** Returns the CPU time of all threads, including JIT compilation and garbage collection. */
function cpuMicros(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}
