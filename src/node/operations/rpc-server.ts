/** Serves the requests of peers. */

import { isMember } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import type { Admin } from './admin.ts'
import type { Driver } from '../driver/driver.ts'
import { RefusedError } from '../api/errors.ts'
import {
  type DecodedRequest,
  decodeRequest,
  encodeErrorResponse,
  encodeResponse,
  type RpcRequest,
  type RpcResponses,
} from '../cluster/rpc.ts'

/** Returns the response to a request. Never rejects. */
export async function serveRequest(
  driver: Driver,
  admin: Admin,
  peer: NodeId,
  bytes: Uint8Array,
  peerName?: string,
): Promise<Uint8Array> {
  try {
    // A RaftHost marks the requests of its catalog with a zero, where others have the length of their header.
    if (bytes[0] === 0)
      throw new RefusedError('invalid-conf-change', 'A RaftHost cannot join a cluster of single nodes')
    return encodeResponse(await dispatch(driver, admin, peer, decodeRequest(bytes), peerName))
  } catch (error) {
    return encodeErrorResponse(error)
  }
}

async function dispatch(
  driver: Driver,
  admin: Admin,
  peer: NodeId,
  { request, fingerprint, payloads }: DecodedRequest,
  peerName: string | undefined,
): Promise<RpcResponses[RpcRequest['type']]> {
  if (request.type === 'hello') return driver.handleHello(peer, request.hello)
  if (request.type === 'join') {
    const { name, address, timeoutMs } = request
    // Otherwise, any node with a certificate could take the place of another.
    if (name !== (peerName ?? name))
      throw new RefusedError('invalid-conf-change', `The credentials of node ${name} are for ${peerName}`)
    return admin.joinAsLeader(peer, name, address, driver.context(timeoutMs)).then(() => null)
  }
  driver.authorize(peer, fingerprint)
  // These requests come from a leader, which a lagging node may not know as a member yet.
  if (request.type === 'snapshot') return driver.handleSnapshot(peer, request, payloads).then(() => null)
  if (request.type === 'readyToLead') return driver.handleReadyToLead(request.index).then(() => null)
  if (!driver.isServing || !isMember(driver.membership.confState, peer))
    throw new RefusedError(
      'not-leader',
      `Node ${driver.peers.nameOf(driver.options.id)} is not the leader of node ${driver.peers.nameOf(peer)}`,
    )
  if (request.type === 'propose') return driver.handleProposals(peer, request.term, payloads)
  const context = driver.context(request.timeoutMs)
  return request.type === 'transferLeadership'
    ? admin.transferAsLeader(request.target, context)
    : admin.changeAsLeader(request.change, request.expectedConfIndex, context, peer)
}
