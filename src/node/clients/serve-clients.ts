/** Connects the clients that the TCP transport accepts to the machines of a node. */

import { accessMachines } from '../../machines/machine-set.ts'
import { formatAddress } from '../../transport/tcp/address.ts'
import type { ClientHandler } from '../../transport/tcp/client-handler.ts'
import { revokedError, TransportError } from '../../transport/tcp/errors.ts'
import type { TcpTransport } from '../../transport/tcp/tcp-transport.ts'
import type { MemberHandle } from '../admin/member-handle.ts'
import type { Permissions } from './permissions.ts'
import { ClientConnection, type ServingMember } from './service.ts'

/**
 * Returns the handler that the transport calls when a client connects. `names` are those in the client's
 * certificate. The handler refuses a client while the node is starting, if the node has no machines, or if
 * `permissions` do not list the client and its certificate is not a member's.
 */
export function serveClients(
  handle: Readonly<MemberHandle>,
  transport: TcpTransport,
  permissions: Permissions | null,
  hasOwnTransport: boolean,
): ClientHandler {
  return ({ caller, names, isMember }) => {
    const { member, node } = handle
    if (member === null || node === null) return 'starting'
    const machines = accessMachines(member, node.config.stateMachine)
    if (machines.instances.size === 0) return 'unsupported'
    // The holder of a member's certificate could get around any restriction by joining the cluster.
    const checkRequest = isMember ? undefined : permissions?.admit(names, machines, node.keys)
    if (checkRequest instanceof TransportError) return checkRequest
    // The addresses from which other members have connected. A client tries them if a member's recorded
    // address fails, as with stale DNS. Another process may be there by now, so it accepts only `expected`.
    const sources: ServingMember['sources'] = () =>
      transport.observedSources().flatMap(({ id, instanceId, ...source }) => {
        const recorded = node.addressOf(id)
        const expected = { id, instanceId, clusterId: node.clusterId() }
        return recorded === undefined ? [] : { address: formatAddress(source), recorded, expected }
      })
    const { config, clients } = node
    const serving = { machines, node: member, config, clients, sources, hasOwnTransport }
    return (channel) =>
      new ClientConnection(serving, channel, {
        name: caller,
        checkRequest,
        authorize() {
          const revoked = names.find((name) => node.revocations.has(name))
          if (revoked !== undefined) throw revokedError(revoked)
        },
      })
  }
}
