/**
 * The rules for source addresses, for members and clients. A member's source address, or source, is the IP
 * address from which it has connected to another member, with the port on which it listens.
 *
 * After a member has moved, a DNS cache may return its former IP address for a while. Its source is then the
 * only way to find the member. A source is just a guess, because the address may belong to a proxy, or by now
 * to another process. A member that trusted such a process would warn about correct addresses, or mistake
 * another cluster with the same credentials for its own.
 *
 * - A source is tried only if the member's recorded address has a host name, and dialing that address fails.
 * - A member tells the peers that connect to it, and its clients, the sources that it has observed itself:
 *   one per member, and never a loopback address. Sources are not stored or relayed, and never replace the
 *   recorded address.
 * - Only the expected member of the same cluster is accepted at a source. Anything else counts as
 *   unreachable, without a warning.
 *
 * A member that can reach no other, and that none can reach, has to wait for the cache to expire.
 */

import { isIP } from 'node:net'
import { isNodeId, isUint } from '../../base/validate.ts'
import type { NodeId } from '../../core/types.ts'
import { isAddress, isLoopback, isWildcard, type PeerAddress } from './address.ts'
import { connectionError, type TransportError } from './errors.ts'
import type { MemberProcess } from './member-process.ts'

/** The source address of one process of a member. */
export interface Source extends PeerAddress {
  readonly id: NodeId
  /** The `instanceId` of the process's transport. The name of this field is also a JSON key on the wire. */
  readonly instanceId: number
}

export const isSource = (address: PeerAddress): address is Source => 'instanceId' in address

/** This many sources fit into one frame. */
const maxReportedSources = 256

/**
 * Returns whether a member with this address may be looked for at a source. Only a host name can resolve to a
 * former address.
 */
export function needsSource(recorded: PeerAddress | undefined): boolean {
  return recorded !== undefined && isIP(recorded.host) === 0
}

/**
 * Returns whether a source is valid and may be dialed. A loopback source is a proxy on the host of the member
 * that observed it, and would lead any other process to its own host.
 */
export function isUsable(source: Source): boolean {
  const { id, instanceId, host } = source
  const isValid = isNodeId(id) && isUint(instanceId) && isAddress(source, false)
  return isValid && isIP(host) !== 0 && !isLoopback(host) && !isWildcard(host)
}

/**
 * Returns whether `actual` is the expected member. The node id and the cluster id identify a member even
 * after a restart. If either cluster id is unknown, only the very process that was observed is accepted.
 */
export function isExpected(expected: MemberProcess, actual: MemberProcess): boolean {
  if (expected.id !== actual.id) return false
  if (expected.clusterId === null || actual.clusterId === null)
    return expected.instanceId === actual.instanceId
  return expected.clusterId === actual.clusterId
}

/**
 * Turns a failure at a source into a routine connection error. A refusal of this process's certificate as
 * revoked is kept, because only the expected member reports that.
 */
export function asUnreachable(label: string, error: TransportError): TransportError {
  if (!error.isPermanent || error.isRevocation === true) return error
  return connectionError(`Cannot connect to ${label}: its source address has failed`, 'Retry later')
}

export function encodeSources(sources: readonly Source[]): Uint8Array {
  return Buffer.from(JSON.stringify(sources.slice(0, maxReportedSources)))
}

/** Ignores invalid input, like any other wrong guess. */
export function decodeSources(payload: Buffer): readonly Source[] {
  try {
    return (JSON.parse(payload.toString()) as readonly Source[]).filter(isUsable)
  } catch {
    return []
  }
}
