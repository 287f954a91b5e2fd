import type { FastifyPluginCallback } from 'fastify'
import type { ConfState, MembershipChange } from 'quorate'
import { parseAddress } from '../../address.ts'
import type { Membership } from '../../api.ts'
import { describeConnectFailure } from '../diagnostics.ts'
import { HttpError, toHttpError } from '../errors.ts'
import { memberIds, type Service } from '../service.ts'
import { digits, parseTimeout, strictObject, type TimeoutQuery, timeoutQuery } from './schemas.ts'

/** Allows time for a new voter to catch up. */
const defaultChangeTimeoutMs = 30_000

const positiveInteger = { type: 'integer', minimum: 1, maximum: Number.MAX_SAFE_INTEGER }

type MemberBody = { expectedConfIndex?: number } & (
  | { id: number; address: string; as?: 'voter' | 'learner' }
  | { promote: number }
)

const memberBody = {
  oneOf: [
    strictObject(
      {
        id: positiveInteger,
        address: { type: 'string' },
        as: { enum: ['voter', 'learner'] },
        expectedConfIndex: positiveInteger,
      },
      ['id', 'address'],
    ),
    strictObject({ promote: positiveInteger, expectedConfIndex: positiveInteger }, ['promote']),
  ],
}

/** Registers the routes for readiness, membership, leadership transfer and snapshots. */
export const clusterRoutes: FastifyPluginCallback<{ service: Service }> = (app, { service }, done) => {
  const { node } = service

  app.get('/ready', () => {
    if (node.leader === null) throw new HttpError(503, 'ERR_NO_LEADER', 'No leader is known')
    return { leader: node.leader }
  })

  app.get('/members', () => describeMembership(service))

  app.post<{ Body: MemberBody; Querystring: TimeoutQuery }>(
    '/members',
    { schema: { body: memberBody, querystring: timeoutQuery } },
    ({ body, query }) =>
      changeMembership(service, parseChange(body), body.expectedConfIndex ?? null, parseTimeout(query)),
  )

  app.delete<{ Params: { id: string }; Querystring: TimeoutQuery & { expectedConfIndex?: string } }>(
    '/members/:id',
    {
      schema: {
        params: strictObject({ id: digits }),
        querystring: strictObject({ timeout: digits, expectedConfIndex: digits }),
      },
    },
    ({ params, query }) => {
      const expectedConfIndex = query.expectedConfIndex === undefined ? null : Number(query.expectedConfIndex)
      return changeMembership(service, { remove: Number(params.id) }, expectedConfIndex, parseTimeout(query))
    },
  )

  app.post<{ Body: { to?: number }; Querystring: TimeoutQuery }>(
    '/transfer',
    { schema: { body: strictObject({ to: positiveInteger }), querystring: timeoutQuery } },
    async ({ body, query }) => ({
      leader: await node.transferLeadership(body.to, { timeoutMs: parseTimeout(query) }),
    }),
  )

  app.post('/snapshot', async () => {
    const snapshot = await node.snapshot()
    return { index: snapshot?.index ?? null, term: snapshot?.term ?? null }
  })

  done()
}

function parseChange(body: MemberBody): MembershipChange {
  if ('promote' in body) return { promote: body.promote }
  const { id, address, as = 'voter' } = body
  if (parseAddress(address) === null)
    throw new HttpError(400, 'ERR_INVALID_ADDRESS', `address must be host:port, got '${address}'`)
  return { add: id, as, address }
}

function describeMembership(
  { node, store }: Service,
  confState: ConfState = node.status().confState,
): Membership {
  const { voters, votersOutgoing } = confState
  const addresses = node.addresses()
  return {
    index: node.status().confIndex,
    leader: node.leader,
    joint: votersOutgoing.length > 0,
    members: memberIds(confState).map((id) => ({
      id,
      role: voters.includes(id) || votersOutgoing.includes(id) ? 'voter' : 'learner',
      leader: id === node.leader,
      address: addresses.get(id) ?? null,
      http: store.httpAddresses.get(id) ?? null,
    })),
  }
}

async function changeMembership(
  service: Service,
  change: MembershipChange,
  expectedConfIndex: number | null,
  timeoutMs = defaultChangeTimeoutMs,
): Promise<Membership> {
  const { node } = service
  const deadline = performance.now() + timeoutMs
  // Catch up first, so that `changed` is computed against the current configuration.
  await node.barrier({ timeoutMs: Math.min(1000, timeoutMs / 2) }).catch(() => null)
  const before = describeMembership(service)

  let confState: ConfState
  try {
    const remainingMs = Math.max(Math.round(deadline - performance.now()), 1)
    confState = await node.changeMembership(change, { expectedConfIndex, timeoutMs: remainingMs })
  } catch (error) {
    throw await explainFailure(service, change, toHttpError(error))
  }

  // Use the returned configuration: a node that removes itself may never apply the change.
  const after = describeMembership(service, confState)
  const changed =
    'remove' in change ? before.members.some(({ id }) => id === change.remove) : after.index !== before.index
  const addsLearner = 'add' in change && change.as === 'learner'
  return {
    ...after,
    changed,
    warning: addsLearner ? await describeConnectFailure(service, change.add) : undefined,
  }
}

/** Replaces the advice to wait longer if the change timed out because the new member is unreachable. */
async function explainFailure(
  service: Service,
  change: MembershipChange,
  error: HttpError,
): Promise<HttpError> {
  const { status, code, message, details } = error
  const id = 'add' in change ? change.add : 'promote' in change ? change.promote : null
  const timedOut = status === 504 || details['reason'] === 'learner-behind'
  const cause = id !== null && timedOut ? await describeConnectFailure(service, id) : undefined
  if (cause === undefined) return error
  const fix = `Start node ${id} with --join and retry, or add it again with the correct address`
  return new HttpError(status, code, `${cause}. ${message}`, { ...details, fix })
}
