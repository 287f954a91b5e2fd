/** The worker side of protocol.ts, shared by the JavaScript implementations. */

import { performance } from 'node:perf_hooks'
import { createInterface } from 'node:readline'
import { measureAllocation } from '../allocation.ts'
import { respond } from '../worker.ts'
import type { StateMachine } from './state-machine.ts'
import type { Workload } from './protocol.ts'

/** A single-threaded cluster led by node 1. */
export interface WorkerCluster {
  readonly committed: number
  readonly machines: readonly StateMachine[]
  /** Proposes until at least `entries` more entries are committed. */
  run(entries: number): void
  /** Runs until no node has a pending Ready. */
  drain(): void
}

interface Adapter {
  readonly version: string
  createCluster(workload: Workload): WorkerCluster
  newPayload(size: number, sequence: number): unknown
}

const entriesPerClockRead = 500

/** Serves requests until stdin closes. */
export async function serve(adapter: Adapter): Promise<void> {
  respond({ version: adapter.version, runtime: `Node ${process.version}` })
  let cluster: WorkerCluster | null = null
  let size = 0
  for await (const line of createInterface({ input: process.stdin })) {
    const [command, ...args] = line.split(' ')
    const [firstArg = 0, inFlight = 0, payloadBytes = 0, compactEvery = 0] = args.map(Number)
    if (command === 'load') {
      cluster = adapter.createCluster({ nodes: firstArg, inFlight, payloadBytes, compactEvery })
      size = payloadBytes
      respond({ nodes: firstArg })
    } else if (cluster === null) throw new Error(`Expected a load request, got "${line}"`)
    else if (command === 'run') respond(runFor(cluster, firstArg * 1000))
    else if (command === 'allocation')
      respond(allocationPerEntry(cluster, firstArg, (sequence) => adapter.newPayload(size, sequence)))
    else throw new Error(`Unknown request "${line}"`)
  }
}

/** Runs the cluster for `micros` microseconds of CPU time. */
function runFor(cluster: WorkerCluster, micros: number): object {
  const before = cluster.committed
  const [cpuStart, wallStart] = [cpuMicros(), performance.now()]
  while (cpuMicros() - cpuStart < micros) cluster.run(entriesPerClockRead)
  cluster.drain()
  const wallMicros = Math.round((performance.now() - wallStart) * 1000)
  return {
    entries: cluster.committed - before,
    wallMicros,
    cpuMicros: cpuMicros() - cpuStart,
    ...appliedCounts(cluster),
  }
}

/** Measures the bytes allocated per entry by all nodes, excluding the payload. */
function allocationPerEntry(
  cluster: WorkerCluster,
  entries: number,
  payload: (sequence: number) => unknown,
): object {
  const payloads: unknown[] = Array.from({ length: entries }, () => null)
  const allocatePayloads = (count: number): void => {
    for (let i = 0; i < count; i++) payloads[i] = payload(i)
  }
  // Warm up, so that JIT compilation is not counted as allocation.
  for (let i = 0; i < 50; i++) allocatePayloads(entries)
  const payloadBytes = measureAllocation(allocatePayloads, entries)
  const totalBytes = measureAllocation((count) => {
    cluster.run(count)
  }, entries)
  cluster.drain()
  return { bytesPerEntry: totalBytes - payloadBytes, ...appliedCounts(cluster) }
}

function appliedCounts({ machines }: WorkerCluster): {
  readonly applied: number[]
  readonly payloadBytes: number[]
} {
  return {
    applied: machines.map((machine) => machine.applied),
    payloadBytes: machines.map((machine) => machine.payloadBytes),
  }
}

/** Returns the CPU time of all threads, including JIT compilation and garbage collection. */
function cpuMicros(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}
