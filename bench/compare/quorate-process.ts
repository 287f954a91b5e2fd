/** The benchmark worker for quorate: `quorate-process [--no-coalescing]`. */

import { readFileSync } from 'node:fs'
import { Cluster } from '../cluster.ts'
import { StateMachine, newPayload } from './state-machine.ts'
import type { Workload } from './protocol.ts'
import { type WorkerCluster, serve } from './serve.ts'

const coalesceAppends = !process.argv.includes('--no-coalescing')
const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly version: string }

function createCluster(workload: Workload): WorkerCluster {
  const machines = Array.from({ length: workload.nodes }, () => new StateMachine())
  const application = {
    payload: (sequence: number) => newPayload(workload.payloadBytes, sequence),
    apply: (node: number, data: Uint8Array) => {
      machines[node - 1]?.apply(data)
    },
  }
  const cluster = new Cluster({ ...workload, coalesceAppends, application })
  return {
    machines,
    get committed() {
      return cluster.committed
    },
    run: (entries) => {
      cluster.run(entries)
    },
    drain: () => {
      cluster.drain()
    },
  }
}

await serve({ version, createCluster, newPayload })
