/** Starts the nodes of a loopback cluster as child processes. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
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
 * Runs `kv start` in a child process. A node that is not an initial member joins through the initial members.
 * @param program - arguments that make `node` run the KV program
 */
export function spawnNode(
  program: readonly string[],
  options: LocalClusterOptions,
  id: number,
  extraArgs: readonly string[] = [],
): ChildProcessWithoutNullStreams {
  const { nodes, port, directory, heartbeatMs, electionMs, transport = 'tcp', faults = false } = options
  const peerAddress = transport === 'http' ? httpAddress : raftAddress
  const members = nodeIds(nodes).map((peer) => `${nodeName(peer)}=${formatAddress(peerAddress(port, peer))}`)
  const args = [
    `--name=${nodeName(id)}`,
    `--members=${members.join(',')}`,
    `--transport=${transport}`,
    `--listen=${formatAddress(raftAddress(port, id))}`,
    `--http=${formatAddress(httpAddress(port, id))}`,
    `--data=${dataDirectory(directory, id)}`,
    `--heartbeat-ms=${heartbeatMs}`,
    `--election-ms=${electionMs}`,
    '--exit-with-parent',
    ...(faults ? ['--faults'] : []),
  ]
  // Detached, so that Ctrl-C reaches only the parent, which decides how to stop the nodes.
  return spawn(process.execPath, [...program, 'start', ...args, ...extraArgs], { detached: true })
}
