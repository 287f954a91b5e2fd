/** Connects the clients that the TCP transport accepts to the machines of a node. */

import { ClientConnection } from './client-service.ts'
import { accessMachines } from '../machines/machine-set.ts'
import type { ClientHandler } from '../transport/tcp/client-handler.ts'
import { revokedError } from '../transport/tcp/errors.ts'
import type { AdminService } from './admin-service.ts'

export function serveClients(admin: Pick<AdminService, 'member' | 'node'>): ClientHandler {
  return () => {
    const { member, node } = admin
    if (member === null || node === null) return 'starting'
    const machines = accessMachines(member, node.config.stateMachine)
    if (machines.instances.size === 0) return 'unsupported'
    const serving = { machines, node: member, config: node.config, clients: node.monitor.clients }
    return (channel, name, names) =>
      new ClientConnection(serving, channel, {
        name,
        authorize() {
          const revoked = names.find((one) => node.revocations.has(one))
          if (revoked !== undefined) throw revokedError(revoked)
        },
      })
  }
}
