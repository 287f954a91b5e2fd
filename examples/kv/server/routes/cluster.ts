import { Readable } from 'node:stream'
import type { FastifyPluginCallback } from 'fastify'
import type { Consistency, MembershipChange } from 'quorate'
import type { Membership } from '../../api.ts'
import { HttpError, notReadyError } from '../errors.ts'
import { announcedAddress, memberName, type Service } from '../service.ts'
import {
  consistency,
  digits,
  parseTimeout,
  strictObject,
  type TimeoutQuery,
  timeoutQuery,
} from './schemas.ts'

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

/** Registers the routes for readiness, membership, leadership transfer, snapshots and backups. */
export const clusterRoutes: FastifyPluginCallback<{ service: Service }> = (app, { service }, done) => {
  const { node } = service

  const describe = async (members = node.members()): Promise<Membership> => ({
    index: node.status().confIndex,
    members: await Promise.all(
      members.map(async (member) => ({
        ...member,
        leader: member.id === node.leader,
        http: await announcedAddress(service, member.name),
      })),
    ),
  })

  /** Returns the ID of the member that has this name or, failing that, this ID. */
  const findMember = async (reference: string, query: TimeoutQuery): Promise<number> => {
    // A follower may not know the latest change yet.
    await node.barrier({ timeoutMs: parseTimeout(query) })
    const members = node.members()
    const member =
      members.find(({ name }) => name === reference) ?? members.find(({ id }) => String(id) === reference)
    if (member !== undefined) return member.id
    throw new HttpError(404, 'ERR_MEMBER_NOT_FOUND', `No member has the name or ID '${reference}'`, {
      fix: `The members are ${members.map(({ name }) => name).join(', ')}`,
    })
  }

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

  app.post<MemberRoute>('/members/:name/promote', { schema: memberSchema }, async ({ params, query }) =>
    change({ promote: await findMember(params.name, query) }, query),
  )

  app.delete<MemberRoute>('/members/:name', { schema: memberSchema }, async ({ params, query }) =>
    change({ remove: await findMember(params.name, query) }, query),
  )

  app.post<{ Body: { to?: string }; Querystring: TimeoutQuery }>(
    '/transfer',
    { schema: { body: strictObject({ to: nameSchema }), querystring: timeoutQuery } },
    async ({ body, query }) => {
      const target = body.to === undefined ? undefined : await findMember(body.to, query)
      const leader = await node.transferLeadership(target, { timeoutMs: parseTimeout(query) })
      return { leader: memberName(node, leader) }
    },
  )

  app.post('/snapshot', async () => {
    const snapshot = await node.snapshot()
    return { index: snapshot?.index ?? null, term: snapshot?.term ?? null }
  })

  app.get<{ Querystring: { consistency?: Consistency } }>(
    '/backup',
    // A HEAD request would produce the whole backup and discard it.
    { schema: { querystring: strictObject({ consistency }) }, exposeHeadRoute: false },
    ({ query }, reply) =>
      reply
        .type('application/octet-stream')
        .send(Readable.from(node.backup({ ...query }), { objectMode: false })),
  )

  done()
}
