/** Serves the requests of peers. */

import { isMember } from '../core/conf-state.ts'
import type { NodeId } from '../core/types.ts'
import type { Admin } from './admin.ts'
import type { Driver } from './driver.ts'
import { RefusedError } from './errors.ts'
import {
  type DecodedRequest,
  decodeRequest,
  encodeErrorResponse,
  encodeResponse,
  type RpcRequest,
  type RpcResponses,
} from './rpc.ts'

/** Returns the response to a request. Never rejects. */
export async function serveRequest(
  driver: Driver,
  admin: Admin,
  peer: NodeId,
  bytes: Uint8Array,
): Promise<Uint8Array> {
  try {
    return encodeResponse(await dispatch(driver, admin, peer, decodeRequest(bytes)))
  } catch (error) {
    return encodeErrorResponse(error)
  }
}

async function dispatch(
  driver: Driver,
  admin: Admin,
  peer: NodeId,
  { request, fingerprint, payloads }: DecodedRequest,
): Promise<RpcResponses[RpcRequest['type']]> {
  if (request.type === 'hello') return driver.handleHello(peer, request.hello)
  driver.authorize(peer, fingerprint)
  // These requests come from a leader, which a lagging node may not know as a member yet.
  if (request.type === 'snapshot') return driver.handleSnapshot(peer, request, payloads).then(() => null)
  if (request.type === 'readyToLead') return driver.handleReadyToLead(request.index).then(() => null)
  if (!driver.isServing || !isMember(driver.membership.confState, peer))
    throw new RefusedError('not-leader', `Node ${driver.options.id} is not the leader of node ${peer}`)
  if (request.type === 'propose') return driver.handleProposals(peer, request.term, payloads)
  const context = driver.context(request.timeoutMs)
  return request.type === 'transferLeadership'
    ? admin.transferAsLeader(request.target, context)
    : admin.changeAsLeader(request.change, request.expectedConfIndex, context, peer)
}
