import type { FastifyPluginCallback } from 'fastify'
import type { NodeStatus } from '../../api.ts'
import type { Metrics } from '../metrics.ts'
import { localRead, memberName, type Service, storeSize } from '../service.ts'

/** Registers the routes that describe this node. They also work while it is not a cluster member. */
export const statusRoutes: FastifyPluginCallback<{ service: Service; metrics: Metrics }> = (
  app,
  { service, metrics },
  done,
) => {
  const { node } = service

  app.get('/health', () => ({ ok: true }))

  app.get('/metrics', (_request, reply) => {
    reply.type(metrics.registry.contentType)
    return metrics.registry.metrics()
  })

  app.get<{ Querystring: { digest?: string } }>('/status', async ({ query }): Promise<NodeStatus> => {
    const counters = await metrics.counters()
    const size = await storeSize(service)
    const digest = query.digest === '1' ? await node.machines.store.with(localRead).digest() : undefined
    const { id, clusterId, role, leader, vote, progress, term, commit, applied, firstIndex, lastIndex } =
      node.status()
    const names = (wanted: string): string[] =>
      node.members().flatMap((member) => (member.role === wanted ? member.name : []))

    return {
      name: node.name,
      id,
      pid: process.pid,
      startedAt: Math.round(performance.timeOrigin),
      clusterId,
      health: node.health(),
      role,
      leader,
      vote: memberName(node, vote),
      progress: progress.map((peer) => ({
        name: memberName(node, peer.id),
        match: peer.match,
        next: peer.next,
      })),
      term,
      commit,
      applied,
      firstIndex,
      lastIndex,
      voters: names('voter'),
      learners: names('learner'),
      ...size,
      memoryBytes: process.memoryUsage.rss(),
      counters,
      digest,
    }
  })

  done()
}
