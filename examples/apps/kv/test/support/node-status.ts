import type { NodeStatus } from '../../api.ts'
import type { NodeInfo } from '../../cli/cluster-status.ts'

/** Returns the status of a node in a three-node cluster that node 1 leads. */
export function nodeStatus(id: number, overrides: Partial<NodeStatus> = {}): NodeStatus {
  const { leader = 'n1' } = overrides
  return {
    name: `n${id}`,
    id,
    pid: 14_895,
    startedAt: 1,
    clusterId: '4d2c09be71a53',
    health: leader === null ? 'electing' : 'ready',
    role: `n${id}` === leader ? 'leader' : 'follower',
    leader,
    vote: leader,
    progress: [],
    term: 3,
    commit: 10,
    applied: 10,
    firstIndex: 1,
    lastIndex: 10,
    voters: ['n1', 'n2', 'n3'],
    learners: [],
    keys: 4,
    bytes: 40,
    memoryBytes: 2 ** 26,
    counters: { elections: 0, requests: 0, latencySeconds: 0, latencyBuckets: [], sent: {}, received: {} },
    ...overrides,
  }
}

export function unreachable(id: number): NodeInfo {
  return { name: `n${id}`, address: { host: '127.0.0.1', port: 8000 + id }, status: null }
}

export function reachable(id: number, overrides?: Partial<NodeStatus>): NodeInfo {
  return { ...unreachable(id), status: nodeStatus(id, overrides) }
}
