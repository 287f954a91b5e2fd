/** quorate, as a peer among the others. */

import { readFileSync } from 'node:fs'
import { Cluster } from '../cluster.ts'
import { Machine, newPayload } from './machine.ts'
import { type Group, type GroupLoad, serve } from './serve.ts'

const coalesceAppends = !process.argv.includes('--no-coalescing')
const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly version: string }

function group(load: GroupLoad): Group {
  const machines = Array.from({ length: load.nodes }, () => new Machine())
  const work = {
    payload: (sequence: number) => newPayload(load.payloadBytes, sequence),
    apply: (node: number, data: Uint8Array) => {
      machines[node - 1]?.apply(data)
    },
  }
  const cluster = new Cluster({ ...load, coalesceAppends, work })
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

await serve({ peer: 'quorate', version, group, newPayload })
