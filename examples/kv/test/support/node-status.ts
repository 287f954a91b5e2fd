import type { NodeStatus } from '../../api.ts'
import type { NodeInfo } from '../../cli/cluster-status.ts'

/** Returns the status of a node in a three-node cluster that node 1 leads. */
export function nodeStatus(id: number, overrides: Partial<NodeStatus> = {}): NodeStatus {
  const { leader = 1 } = overrides
  return {
    id,
    pid: 14_895,
    clusterId: '4d2c09be71a53',
    state: 'running',
    mismatch: null,
    role: id === leader ? 'leader' : 'follower',
    leader,
    term: 3,
    commit: 10,
    applied: 10,
    firstIndex: 1,
    lastIndex: 10,
    voters: [1, 2, 3],
    learners: [],
    progress: [],
    keys: 4,
    bytes: 40,
    uptimeSeconds: 100,
    memoryBytes: 2 ** 26,
    peers: [],
    counters: { elections: 0, requests: 0, latencyBuckets: [] },
    ...overrides,
  }
}

export function unreachable(id: number): NodeInfo {
  return { id, address: { host: '127.0.0.1', port: 8000 + id }, status: null }
}

export function reachable(id: number, overrides?: Partial<NodeStatus>): NodeInfo {
  return { ...unreachable(id), status: nodeStatus(id, overrides) }
}
