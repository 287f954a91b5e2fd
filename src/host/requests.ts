/** The requests between hosts (docs/reference/transport.md#hosts). They have the same envelope as those between nodes. */

import type { LogIndex, NodeId } from '../core/types.ts'
import { isNodeId, isUint } from '../core/validate.ts'
import { isTimeout, type RequestTable } from '../node/embedding.ts'

export interface Transfer {
  readonly group: string
  readonly from: string
  readonly to: string
}

/** The groups that a host leads, each with the hosts that could take over. */
export interface LeaderReport {
  readonly host: string
  readonly isDraining: boolean
  readonly groups: readonly (readonly [group: string, candidates: readonly string[]])[]
  /** The groups that have a quorum but need no leader, each with the other hosts in that quorum. */
  readonly dormant: LeaderReport['groups']
}

/** Asks a host to transfer leaderships, and then to respond with its {@link LeaderReport}. */
export interface BalanceRequest {
  readonly type: 'balance'
  readonly transfers: readonly Transfer[]
  readonly timeoutMs: number
}

/**
 * Asks for the position of each replica: its applied index if it is dormant and idle, 0 if it has a leader or needs one, and
 * `null` if it is not running or is still replaying its log.
 */
interface PositionsRequest {
  readonly type: 'positions'
  readonly replicas: readonly NodeId[]
}

/** The requests that the parts of a host send and answer. The multiplexer handles the others itself. */
export type HostQuery = BalanceRequest | PositionsRequest

export interface HostResponses {
  readonly balance: LeaderReport
  readonly positions: readonly (LogIndex | null)[]
}

export type HostRequest =
  /** The payload is a batch of the messages of groups. The response is the epoch of the recipient's link. */
  | { readonly type: 'batch' }
  /** The payload is a request from one replica to another, whose response is passed on unchanged. */
  | { readonly type: 'relay'; readonly from: NodeId; readonly to: NodeId }
  | HostQuery

const isString = (value: unknown): boolean => typeof value === 'string'
const isListOf = (value: unknown, isItem: (item: never) => boolean): boolean =>
  Array.isArray(value) && value.every((item) => item !== null && isItem(item as never))

export const hostRequests: RequestTable<HostRequest> = {
  batch: { request: () => true, response: isUint },
  relay: { request: ({ from, to }) => isNodeId(from) && isNodeId(to), response: () => true },
  positions: {
    request: ({ replicas }) => isListOf(replicas, isNodeId),
    response: (value) => Array.isArray(value) && value.every((index) => index === null || isUint(index)),
  },
  balance: {
    request: ({ transfers, timeoutMs }) =>
      isListOf(transfers, ({ group, from, to }: Transfer) => [group, from, to].every(isString)) &&
      isTimeout(timeoutMs),
    response(value) {
      const { host, isDraining, groups, dormant } = (value ?? {}) as Record<keyof LeaderReport, unknown>
      const isGroup = (group: readonly unknown[]): boolean =>
        isString(group[0]) && isListOf(group[1], isString)
      return (
        isString(host) &&
        typeof isDraining === 'boolean' &&
        [groups, dormant].every((list) => isListOf(list, isGroup))
      )
    },
  },
}
