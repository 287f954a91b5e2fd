import type { FastifyPluginCallback } from 'fastify'
import type { MembershipChange } from 'quorate'
import type { Membership } from '../../api.ts'
import { notReadyError } from '../errors.ts'
import { memberName, type Service } from '../service.ts'
import { digits, parseTimeout, strictObject, type TimeoutQuery, timeoutQuery } from './schemas.ts'

/** Allows time for a learner to catch up. */
const defaultChangeTimeoutMs = 30_000

const nameSchema = { type: 'string', pattern: '^[A-Za-z0-9_.-]{1,128}$' }

interface MemberRoute {
  Params: { name: string }
  Querystring: TimeoutQuery & { expectedConfIndex?: string }
}

const memberSchema = {
  params: strictObject({ name: nameSchema }),
  querystring: strictObject({ timeout: digits, expectedConfIndex: digits }),
}

/** Registers the routes for readiness, membership, leadership transfer and snapshots. */
export const clusterRoutes: FastifyPluginCallback<{ service: Service }> = (app, { service }, done) => {
  const { node, store } = service

  const describe = (members = node.members()): Membership => ({
    index: node.status().confIndex,
    members: members.map((member) => ({
      ...member,
      leader: member.id === node.leader,
      http: store.httpAddresses.get(member.name) ?? null,
    })),
  })

  const change = async (
    request: MembershipChange,
    query: MemberRoute['Querystring'],
  ): Promise<Membership> => {
    const { voters, learners } = await node.changeMembership(request, {
      expectedConfIndex: query.expectedConfIndex === undefined ? null : Number(query.expectedConfIndex),
      timeoutMs: parseTimeout(query) ?? defaultChangeTimeoutMs,
    })
    // A node that removes itself may never apply the change.
    return describe(node.members().filter(({ id }) => voters.includes(id) || learners.includes(id)))
  }

  app.get('/ready', () => {
    if (node.health() !== 'ready') throw notReadyError(node)
    return { ok: true }
  })

  app.get('/members', () => describe())

  app.post<MemberRoute>('/members/:name/promote', { schema: memberSchema }, ({ params, query }) =>
    change({ promote: params.name }, query),
  )

  app.delete<MemberRoute>('/members/:name', { schema: memberSchema }, ({ params, query }) =>
    change({ remove: params.name }, query),
  )

  app.post<{ Body: { to?: string }; Querystring: TimeoutQuery }>(
    '/transfer',
    { schema: { body: strictObject({ to: nameSchema }), querystring: timeoutQuery } },
    async ({ body, query }) => ({
      leader: memberName(node, await node.transferLeadership(body.to, { timeoutMs: parseTimeout(query) })),
    }),
  )

  app.post('/snapshot', async () => {
    const snapshot = await node.snapshot()
    return { index: snapshot?.index ?? null, term: snapshot?.term ?? null }
  })

  done()
}
