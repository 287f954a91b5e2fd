/** The client's requests and their responses. */

import type { RequestContent, TraceRecord } from './record.ts'
import { formatKey, formatPair, formatText, shorten } from './text.ts'

type Response = Extract<TraceRecord, { type: 'responded' }>

export type RequestView = Extract<TraceRecord, { type: 'requested' }> & {
  /** `null` until the node has responded. */
  readonly response: Response | null
}

/** The number of outcomes that are kept when a request is added. */
const historyLength = 7
/** How long a response takes to reach the client. */
const responseDuration = 25_000
/** The width to which the key and the value of a request are shortened. */
const maxTextWidth = 60

/** Drops the oldest outcomes. Those need not belong to the oldest requests, which may have waited long. */
export function addRequest(requests: readonly RequestView[], request: RequestView): readonly RequestView[] {
  const outcomes = requests.flatMap(({ response }) => response ?? []).sort((a, b) => a.at - b.at)
  const kept = new Set(outcomes.slice(-historyLength))
  return [...requests.filter(({ response }) => response === null || kept.has(response)), request]
}

export function addResponse(requests: readonly RequestView[], response: Response): readonly RequestView[] {
  return requests.map((request) => (request.id === response.id ? { ...request, response } : request))
}

/**
 * Returns where a request or its response is at time `t`, from 0 at the client to 1 at the node. A request
 * stays at its node until the response leaves. Returns `null` once the client knows the outcome.
 */
export function positionOf({ at, arrival, response }: RequestView, t: number): number | null {
  if (response === null) return t >= arrival ? 1 : (t - at) / (arrival - at)
  // No node sends the outcome `unknown`: the client has lost its connection.
  if (response.status === 'unknown' || t >= response.at + responseDuration) return null
  return 1 - (t - response.at) / responseDuration
}

/**
 * Returns the requests in the order of their last change at time `t`. A request changes when it is sent, and
 * when the client learns its outcome, which can be long after later requests have completed.
 */
export function byLastChange(requests: readonly RequestView[], t: number): readonly RequestView[] {
  const changedAt = (request: RequestView): number =>
    request.response === null || positionOf(request, t) !== null
      ? request.at
      : request.response.at + responseDuration
  return requests.toSorted((a, b) => changedAt(a) - changedAt(b))
}

export function isRead({ value, isDeletion }: RequestContent): boolean {
  return value === null && isDeletion !== true
}

/** Formats a request, such as `set x=1`. */
export function formatRequest(request: RequestContent): string {
  const key = shorten(formatKey(request.key), maxTextWidth)
  if (request.value === null) return `${request.isDeletion ? 'del' : 'read'} ${key}`
  return `set ${key}=${formatText(shorten(request.value, maxTextWidth))}`
}

/** Tells the user why a request has not succeeded. */
export function formatFailure({
  request,
  status,
  reason,
}: Pick<Response, 'request' | 'status' | 'reason'>): string {
  if (status === 'lost') return `Rejected: ${reason}`
  return `${isRead(request) ? 'No response' : 'The write may still take effect'}: ${reason}`
}

/** Formats the outcome of a request, such as `OK`, `x=1` or `waiting`. */
export function formatOutcome(request: RequestView): string {
  const { key, response } = request
  if (response === null) return 'waiting'
  if (response.status === 'lost') return 'failed'
  if (!isRead(request)) return response.status === 'done' ? 'OK' : 'unknown'
  if (response.status === 'unknown') return 'no response'
  return response.value === null ? 'not set' : formatPair({ key, value: response.value })
}
