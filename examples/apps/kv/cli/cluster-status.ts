/** Collects and summarizes the status of all nodes. */

import { type Address, formatAddress, parseAddress } from '../address.ts'
import type { Membership, NodeStatus } from '../api.ts'
import { ClusterClient, fetchStatus, parseResponse, responseError } from '../client.ts'
import { formatTable } from './table.ts'

export interface NodeInfo {
  readonly name: string
  /** HTTP address, or `null` if the node has not announced one. */
  readonly address: Address | null
  /** `null` if the node is unreachable. */
  readonly status: NodeStatus | null
}

/** Returns all members, and any other nodes at `endpoints`, in name order. Throws if no node responds. */
export async function discoverNodes(endpoints: readonly Address[], timeoutMs: number): Promise<NodeInfo[]> {
  const client = new ClusterClient(endpoints)
  const response = await client
    .request({ method: 'GET', path: '/members' }, timeoutMs)
    .finally(() => client.close())
  const nodes = new Map<string, NodeInfo>()
  // A node that is not a member responds with 503, but still reports its own status.
  const members = response.status === 503 ? [] : parseResponse<Membership>(response, 'members').members
  for (const { name, http } of members)
    nodes.set(name, { name, address: parseAddress(http ?? ''), status: null })

  const responses = await Promise.all(
    mergeEndpoints([...nodes.values()], endpoints).map(async (address) => ({
      address,
      status: await fetchStatus(address, Math.min(timeoutMs, 1000)),
    })),
  )
  // A node can respond at several addresses. Keep the first.
  for (const { address, status } of responses)
    if (status !== null && !nodes.get(status.name)?.status)
      nodes.set(status.name, { name: status.name, address, status })
  if (nodes.size === 0) throw responseError(response)
  return [...nodes.values()].sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
}

/** Returns the addresses of `nodes` followed by `endpoints`, without duplicates. */
export function mergeEndpoints(nodes: readonly NodeInfo[], endpoints: readonly Address[]): Address[] {
  const addresses = [...nodes.flatMap(({ address }) => address ?? []), ...endpoints]
  return [...new Map(addresses.map((address) => [formatAddress(address), address])).values()]
}

export function reachableStatuses(nodes: readonly NodeInfo[]): NodeStatus[] {
  return nodes.flatMap(({ status }) => status ?? [])
}

/** Returns the leader with the highest term. */
export function findLeader(nodes: readonly NodeInfo[]): NodeStatus | undefined {
  return reachableStatuses(nodes)
    .filter(({ role }) => role === 'leader')
    .sort((a, b) => b.term - a.term)[0]
}

/** Returns whether a node reports that it has no quorum, and no other node contradicts it. */
export function isQuorumLost(nodes: readonly NodeInfo[]): boolean {
  const healths = new Set(reachableStatuses(nodes).map(({ health }) => health))
  return healths.has('no-quorum') && !healths.has('ready')
}

export function formatSummary(nodes: readonly NodeInfo[]): string {
  const reachable = `${reachableStatuses(nodes).length} of ${nodes.length} ${nodes.length === 1 ? 'node' : 'nodes'} reachable`
  const leader = findLeader(nodes)
  if (leader !== undefined) return `${reachable}; node ${leader.name} is leader in term ${leader.term}`
  return `${reachable}; ${isQuorumLost(nodes) ? 'the quorum is lost' : 'no leader'}`
}

export function formatStatusTable(nodes: readonly NodeInfo[]): string[] {
  return formatTable(
    [
      'node',
      'http',
      'role',
      'term',
      'commit',
      'applied',
      'log',
      'keys',
      'memory',
      'pid',
      'health',
      'cluster',
    ],
    nodes.map(({ name, address, status }) => {
      const http = address === null ? 'unknown' : formatAddress(address)
      if (status === null) return [name, http, 'unreachable']
      const { term, commit, applied, firstIndex, lastIndex, keys, pid, health, clusterId } = status
      const role = status.learners.includes(name) ? 'learner' : status.role
      const memory = `${Math.round(status.memoryBytes / 2 ** 20)} MiB`
      const log = lastIndex - firstIndex + 1
      return [name, http, role, term, commit, applied, log, keys, memory, pid, health, clusterId ?? 'none']
    }),
  )
}
