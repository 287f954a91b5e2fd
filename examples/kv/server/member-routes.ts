/** Who belongs to the cluster, who leads it, and snapshots on demand. */

import type { ConfState, MembershipChange } from 'quorate'
import { parseAddress } from '../arguments.ts'
import { type Answer, json } from './answer.ts'
import { badRequest, Problem, problemOf } from './problem.ts'
import { jsonOf, type Request, timeoutIn } from './request.ts'
import { memberIds, type Service } from './service.ts'
import { unreached } from './unreached.ts'

/** One member, as `GET /members` tells of it. */
interface Member {
  readonly id: number
  readonly role: 'voter' | 'learner'
  readonly leader: boolean
  /** Where the other nodes reach it; `null` if this node does not know. */
  readonly address: string | null
  /** Where clients reach it; `null` until it has said so. */
  readonly http: string | null
}

/** The answer to `GET /members`, and to changes. */
export interface Members {
  /** Behind a change: was there anything to do? */
  readonly changed?: boolean
  /** Behind the addition of a learner, which is not waited for: that nobody answers at its address. */
  readonly warning?: string
  /** For `expectedConfIndex`: the index of the last change. */
  readonly index: number
  readonly leader: number | null
  /** Is a change of several members under way? */
  readonly joint: boolean
  readonly members: readonly Member[]
}

/** How long a change may take by default: a new voter first gets all the data. */
const changeMs = 30_000

/** @param confState - the membership, where it is known better than to this node */
export function membersOf({ node, machine }: Service, confState?: ConfState): Members {
  const { confState: own, confIndex } = node.status()
  const { voters, votersOutgoing } = confState ?? own
  const known = node.addresses()
  const ids = memberIds(confState ?? own)
  return {
    index: confIndex,
    leader: node.leader,
    joint: votersOutgoing.length > 0,
    members: ids.map((id) => ({
      id,
      role: voters.includes(id) || votersOutgoing.includes(id) ? 'voter' : 'learner',
      leader: id === node.leader,
      address: known.get(id) ?? null,
      http: machine.nodes.get(id) ?? null,
    })),
  }
}

export async function postMember(service: Service, request: Request): Promise<Answer> {
  const body = await jsonOf(request, ['id', 'address', 'as', 'promote', 'expectedConfIndex'])
  const expectedConfIndex =
    body['expectedConfIndex'] === undefined ? null : idIn(body['expectedConfIndex'], '`expectedConfIndex`')
  return change(service, changeIn(body), expectedConfIndex, timeoutIn(request.query))
}

export async function deleteMember(service: Service, { path, query }: Request): Promise<Answer> {
  const text = path.slice('/members/'.length)
  const remove = idIn(numberIn(text), 'the id in the path')
  const expectedConfIndex = query.get('expectedConfIndex')
  return change(
    service,
    { remove },
    expectedConfIndex === null ? null : idIn(numberIn(expectedConfIndex), '`expectedConfIndex`'),
    timeoutIn(query),
  )
}

export async function postTransfer({ node }: Service, request: Request): Promise<Answer> {
  const { to } = await jsonOf(request, ['to'])
  const target = to === undefined ? undefined : idIn(to, '`to`')
  return json(200, { leader: await node.transferLeadership(target, { timeoutMs: timeoutIn(request.query) }) })
}

export async function postSnapshot({ node }: Service): Promise<Answer> {
  const made = await node.snapshot()
  return json(200, made === null ? { index: null, term: null } : { index: made.index, term: made.term })
}

async function change(
  service: Service,
  wanted: MembershipChange,
  expectedConfIndex: number | null,
  timeoutMs = changeMs,
): Promise<Answer> {
  const end = performance.now() + timeoutMs
  // This node may be a moment behind. If nobody leads it stays so, and the change is to have some of the time too.
  await service.node.barrier({ timeoutMs: Math.min(1000, timeoutMs / 2) }).catch(() => null)
  const before = membersOf(service)
  const left = Math.max(Math.round(end - performance.now()), 1)
  // If it is removed itself it may never hear of it.
  const confState = await service.node
    .changeMembership(wanted, { expectedConfIndex, timeoutMs: left })
    .catch(async (error: unknown) => {
      throw await explained(service, wanted, problemOf(error))
    })
  const now = membersOf(service, confState)
  const changed =
    'remove' in wanted ? before.members.some(({ id }) => id === wanted.remove) : now.index !== before.index
  const warning = 'add' in wanted && wanted.as === 'learner' ? await unreached(service, wanted.add) : null
  return json(200, { ...now, changed, warning: warning ?? undefined })
}

/** To wait longer, as the library advises, does not help a node that is not there. */
async function explained(service: Service, wanted: MembershipChange, problem: Problem): Promise<Problem> {
  const { status, code, message, details } = problem
  const id = 'add' in wanted ? wanted.add : 'promote' in wanted ? wanted.promote : null
  const hasWaited = details['reason'] === 'learner-behind' || status === 504
  const why = id !== null && hasWaited ? await unreached(service, id) : null
  if (why === null) return problem
  const fix = `Start node ${id} there with --join and ask again, or add it again with the right address`
  return new Problem(status, code, `${why}. ${message}`, fix, { details, cause: problem })
}

function changeIn(body: Record<string, unknown>): MembershipChange {
  const { id, address, as = 'voter', promote } = body
  const fix = 'Send {"id": 6, "address": "host:port", "as": "voter" or "learner"}, or {"promote": 6}'
  if (promote !== undefined) {
    if (id !== undefined || address !== undefined || body['as'] !== undefined)
      throw badRequest('ERR_MEMBER', 'Both promote and another change', fix)
    return { promote: idIn(promote, '`promote`') }
  }
  if (as !== 'voter' && as !== 'learner') throw badRequest('ERR_MEMBER', '`as` is neither', fix)
  if (typeof address !== 'string' || parseAddress(address) === null)
    throw badRequest('ERR_MEMBER', '`address` is no host:port', fix)
  return { add: idIn(id, '`id`'), as, address }
}

/** The text itself, if it is no number. */
function numberIn(text: string): number | string {
  return /^\d+$/.test(text) ? Number(text) : text
}

function idIn(value: unknown, name: string): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 1) return value
  const shown = value === undefined ? 'nothing' : JSON.stringify(value).slice(0, 40)
  throw badRequest(
    'ERR_MEMBER',
    `Expected ${name} to be a whole number >= 1, got ${shown}`,
    name === '`expectedConfIndex`' ? 'Send the `index` that GET /members has told' : 'Send the id of a node',
  )
}
