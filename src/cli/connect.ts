/** Finds the member to which a command sends its request. */

import type { MemberStatus } from '../cluster/operations/cluster-status.ts'
import { Client, type Reached, type Survey } from './client.ts'
import type { Invocation } from './command.ts'
import { diagnoseMixedClusters } from './diagnosis.ts'
import { CommandError, exitCodes } from './errors.ts'

type Views = Survey['views']

/** @throws CommandError if no member responds, or the command could reach the wrong one of two clusters */
export async function connect({ values, terminal }: Invocation): Promise<{ client: Client; views: Views }> {
  const client = new Client(values, terminal)
  const { views } = await client.survey()
  const isGiven = (view: Reached): boolean => view.clusterId !== null && client.isGiven(view)
  // A member's recorded address may now belong to another cluster. Only the given endpoints decide which one
  // is meant.
  const [given = views[0], ...others] = views.filter(isGiven)
  const [conflict] = diagnoseMixedClusters([given, ...others])
  if (conflict !== undefined) {
    throw new CommandError(
      'ERR_INVALID_ARGUMENT',
      `${conflict.problem} Check --endpoints`,
      exitCodes.cannotRun,
    )
  }
  // A copy lists the addresses of the originals. A command that was meant for a restore drill must not change
  // those.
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

export function firstEndpoint(client: Client): string {
  return client.endpoints[0] as string
}
