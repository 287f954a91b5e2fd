import type { FastifyPluginCallback } from 'fastify'
import type { Member } from 'quorate-raft/cluster'
import type { Membership } from '../../api.ts'
import { notReadyError } from '../errors.ts'
import { announcedAddress, type Service } from '../service.ts'

/**
 * Registers the routes for readiness, discovery and snapshots. The `quorate-raft` command administers the
 * cluster.
 */
export const clusterRoutes: FastifyPluginCallback<{ service: Service }> = (app, { service }, done) => {
  const { node } = service

  app.get('/ready', () => {
    if (node.health() !== 'ready') throw notReadyError(node)
    return { ok: true }
  })

  const describe = async (member: Member): Promise<Membership['members'][number]> => ({
    ...member,
    leader: member.name === node.leader,
    http: await announcedAddress(service, member.name),
  })

  app.get('/members', async (): Promise<Membership> => ({
    members: await Promise.all(node.members().map(describe)),
  }))

  app.post('/snapshot', async () => {
    const snapshot = await node.snapshot()
    return { index: snapshot?.index ?? null, term: snapshot?.term ?? null }
  })

  done()
}
