/** The names, addresses and arguments of the nodes of a loopback cluster. */

import { join } from 'node:path'
import { type Address, formatAddress } from '../address.ts'
import type { TimingOptions, TransportName } from './options.ts'

export interface LocalClusterOptions extends TimingOptions {
  /** Number of initial members. Nodes are numbered from 1, and node N is named `nN`. */
  readonly nodes: number
  /** HTTP port of the first node. The other ports are derived from it. */
  readonly port: number
  readonly directory: string
  readonly transport?: TransportName
  readonly leases?: boolean
  readonly faults?: boolean
}

export function nodeIds(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i + 1)
}

export function nodeName(id: number): string {
  return `n${id}`
}

export function dataDirectory(directory: string, id: number): string {
  return join(directory, nodeName(id))
}

export function httpAddress(basePort: number, id: number): Address {
  return { host: '127.0.0.1', port: basePort + id - 1 }
}

export function raftAddress(basePort: number, id: number): Address {
  return httpAddress(basePort + 1000, id)
}

/**
 * Returns the arguments of `kv` that run a node. One that is not an initial member joins through the initial
 * members.
 */
export function startArgs(options: LocalClusterOptions, id: number): string[] {
  const { nodes, port, directory, heartbeatMs, electionMs, transport = 'tcp', leases, faults } = options
  const peerAddress = transport === 'http' ? httpAddress : raftAddress
  const members = nodeIds(nodes).map((peer) => `${nodeName(peer)}=${formatAddress(peerAddress(port, peer))}`)
  return [
    'start',
    `--name=${nodeName(id)}`,
    `--members=${members.join(',')}`,
    `--transport=${transport}`,
    `--listen=${formatAddress(raftAddress(port, id))}`,
    `--http=${formatAddress(httpAddress(port, id))}`,
    `--data=${dataDirectory(directory, id)}`,
    `--heartbeat-ms=${heartbeatMs}`,
    `--election-ms=${electionMs}`,
    '--exit-with-parent',
    ...(leases ? ['--leases'] : []),
    ...(faults ? ['--faults'] : []),
  ]
}
