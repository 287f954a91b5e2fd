/** The client's requests and their responses. */

import type { Action, ClientResponse } from '../../../tools/core-sim/index.ts'
import { decodeKey, decodeValue } from '../session/key-codec.ts'
import type { TraceRecord } from './record.ts'

export interface RequestView {
  readonly action: Extract<Action, { kind: 'submit' | 'read' }>
  /** The node that received the request. */
  readonly node: number
  readonly sentAt: number
  /** `null` while the client waits. */
  readonly response: (ClientResponse & { readonly at: number }) | null
}

/** The number of recent requests that are kept after their response. */
const historyLength = 8

export function addRequest(requests: readonly RequestView[], request: RequestView): readonly RequestView[] {
  const firstRecent = requests.length - historyLength + 1
  return [...requests.filter(({ response }, index) => response === null || index >= firstRecent), request]
}

/** Completes the oldest matching request. A node responds to the requests for one key in order. */
export function addResponse(
  requests: readonly RequestView[],
  { at, node, request: kind, key, response }: Extract<TraceRecord, { type: 'responded' }>,
): readonly RequestView[] {
  const match = requests.find(
    (item) =>
      item.response === null && item.node === node && item.action.kind === kind && item.action.key === key,
  )
  return requests.map((item) => (item === match ? { ...item, response: { ...response, at } } : item))
}

/** Formats a request, such as `set x=1`. */
export function formatRequest({ action }: RequestView): string {
  const key = decodeKey(action.key)
  return action.kind === 'read' ? `read ${key}` : `set ${key}=${decodeValue(action.value)}`
}

/** Formats the outcome of a request, such as `OK`, `x=1` or `waiting`. */
export function formatOutcome({ action, response }: RequestView): string {
  if (response === null) return 'waiting'
  if (response.status !== 'done') return response.status === 'lost' ? 'failed' : 'unknown'
  if (action.kind === 'submit') return 'OK'
  const { value } = response
  return typeof value === 'number' && value > 0 ? `${decodeKey(action.key)}=${decodeValue(value)}` : 'not set'
}
