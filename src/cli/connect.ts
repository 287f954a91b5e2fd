/** Finds the member to which a command sends its request. */

import type { MemberStatus } from '../node/operations/cluster-status.ts'
import { Client, type Reached, type Survey } from './client.ts'
import type { Invocation } from './command.ts'
import { otherClusters } from './diagnosis.ts'
import { CommandError, exitCodes } from './errors.ts'

type Views = Survey['views']

/** @throws CommandError if no member responds, or the command could reach the wrong one of two clusters */
export async function connect({ values, terminal }: Invocation): Promise<{ client: Client; views: Views }> {
  const client = new Client(values, terminal)
  const { views } = await client.survey()
  const isGiven = (view: Reached): boolean => view.clusterId !== null && client.isGiven(view)
  // A member's recorded address may now belong to another cluster. Only the given endpoints decide which one is meant.
  const [given = views[0], ...others] = views.filter(isGiven)
  const [conflict] = otherClusters([given, ...others])
  if (conflict !== undefined)
    throw new CommandError(
      'ERR_INVALID_ARGUMENT',
      `${conflict.problem} Check --endpoints`,
      exitCodes.cannotRun,
    )
  // A copy lists the addresses of the originals. A command that was meant for a restore drill must not change those.
  const isCopy = given.health === 'shut-out'
  const meant = views.filter(
    ({ clusterId, health }) => clusterId === given.clusterId && (health === 'shut-out') === isCopy,
  )
  return { client, views: meant as unknown as Views }
}

/** @throws CommandError if no member has the name */
export function findMember({ members }: Reached, name: string): MemberStatus {
  const member = members.find((candidate) => candidate.name === name)
  if (member !== undefined) return member
  const names = members.map((candidate) => candidate.name).join(', ')
  throw new CommandError(
    'ERR_REFUSED',
    `No member is named ${name}. The members are ${names || 'not known yet'}`,
  )
}

/** Returns the endpoint of one of the named members, preferably of one that is ready. */
export function reach(views: Views, names: readonly string[]): string {
  const named = views.filter(({ name }) => names.includes(name))
  const view = named.find(({ health }) => health === 'ready') ?? named[0]
  if (view !== undefined) return view.endpoint
  const advice = views[0].members.some(({ name, isAlive }) => isAlive && names.includes(name))
    ? "If the members' addresses do not work from here, pass one that does in --endpoints"
    : 'The other members cannot either. See `quorate status`'
  throw new CommandError('ERR_TRANSPORT_CONNECTION', `Cannot reach ${names.join(' or ')}. ${advice}`)
}

/** Returns the endpoint of a host that has a replica of the group. */
export async function reachReplica(client: Client, views: Views, group: string): Promise<string> {
  const groups = await client.call(views[0].endpoint, { type: 'listGroups' })
  const hosts = groups.find(({ name }) => name === group)?.hosts
  if (hosts === undefined)
    throw new CommandError('ERR_GROUP', `No group is named ${group}. See \`quorate group list\``)
  const isStale = (host: string): boolean =>
    views.some(
      ({ name, groups: own }) =>
        name === host && own?.degraded.some((other) => other.name === group && other.stale !== null),
    )
  const serving = hosts.filter((host) => !isStale(host))
  return reach(views, serving.length > 0 ? serving : hosts)
}

export function firstEndpoint(client: Client): string {
  return client.endpoints[0] as string
}
