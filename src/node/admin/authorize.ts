/**
 * Checks the certificate of an operator against the cluster's list of revoked names.
 *
 * The transport refuses the names that this member knows to be revoked. That is not enough, because a member
 * that is new, behind or cut off has not applied the latest revocations, and would forward a change to the
 * leader in its own name.
 */

import type { CallOptions } from '../../cluster/api/options.ts'
import type { EmbeddedNode } from '../../cluster/operations/embedding.ts'
import { RefusedError } from '../../common/api/errors.ts'
import { revokedError } from '../../transport/tcp/errors.ts'

/**
 * How current the list of revoked names must be for a request.
 *
 * - `quorum`: a change, or a consistent read or backup. It is checked against all revocations that were
 *   committed before it arrived.
 * - `local`: a local read or backup. It must work without a quorum, so it is checked against this member's
 *   list. A member that has just joined refuses it until it has received the earlier revocations.
 * - `query`: like `local`, but a node without a cluster also responds. It has no data, and its operator needs
 *   its status.
 */
export type Access = 'quorum' | 'local' | 'query'

/**
 * @param names - The names in the caller's certificate. Without certificates there are none, and nothing can
 * be revoked.
 * @throws TransportError (`ERR_TRANSPORT_HANDSHAKE`) if one of the names is revoked
 * @throws RefusedError if this member cannot tell whether a name is revoked
 */
export async function authorize(
  node: EmbeddedNode,
  names: readonly string[],
  access: Access,
  options: CallOptions,
): Promise<void> {
  if (names.length === 0) return
  const { config, revocations } = node
  if (access === 'quorum') await node.barrier(options)
  else if (!revocations.areKnown && (access === 'local' || node.clusterId() !== null))
    throw new RefusedError('starting', `${config.name} has not received the list of revoked names yet`)
  const revoked = names.find((name) => revocations.has(name))
  if (revoked !== undefined) throw revokedError(revoked)
}
