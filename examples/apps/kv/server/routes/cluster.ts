import type { FastifyPluginCallback } from 'fastify'
import type { Membership } from '../../api.ts'
import { notReadyError } from '../errors.ts'
import { listMembers, type Service } from '../service.ts'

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

  app.get('/members', async (): Promise<Membership> => ({ members: await listMembers(service) }))

  app.post('/snapshot', async () => {
    const snapshot = await node.snapshot()
    return { index: snapshot?.index ?? null, term: snapshot?.term ?? null }
  })

  done()
}
