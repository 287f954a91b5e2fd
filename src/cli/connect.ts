/** Finds the member to which a command sends its request. */

import type { MemberStatus } from '../cluster/operations/cluster-status.ts'
import { Client, type Reached } from './client.ts'
import type { Invocation } from './command.ts'
import { diagnoseMixedClusters } from './diagnosis.ts'
import { CommandError, usageError } from './errors.ts'
import { type Survey, Surveyor } from './survey.ts'
import { listNames } from './terminal.ts'

interface Connection {
  readonly client: Client
  readonly surveyor: Surveyor
  /** The views (status reports) of the cluster's members, the most reliable first. */
  readonly views: Survey['views']
}

/**
 * Surveys the cluster that `--endpoints` selects.
 * @throws CommandError if no member responds, or the endpoints belong to different clusters
 */
export async function connect({ values, terminal }: Invocation): Promise<Connection> {
  const client = new Client(values, terminal)
  const surveyor = new Surveyor(client)
  const { views } = await surveyor.survey()
  // The survey also asks the addresses that the members list, and such an address may now belong to another
  // cluster. Only the members at the operator's endpoints therefore select the cluster.
  const isMemberAtEndpoint = (view: Reached): boolean => view.clusterId !== null && surveyor.isGiven(view)
  const [target = views[0], ...othersAtEndpoints] = views.filter(isMemberAtEndpoint)
  const conflict = diagnoseMixedClusters([target, ...othersAtEndpoints])
  if (conflict !== null) throw usageError(`${conflict.problem} Check --endpoints`)
  // A shut-out process runs on a copy of a member's data, so it still reports the original cluster's id and
  // addresses. A command for such a copy, as in a test of a restore, must not reach the original members, and
  // a command for the original members must not reach a copy.
  const isTargetShutOut = target.health === 'shut-out'
  const targetViews = views.filter(
    ({ clusterId, health }) => clusterId === target.clusterId && (health === 'shut-out') === isTargetShutOut,
  )
  // The list is not empty, because it includes `target`.
  return { client, surveyor, views: targetViews as unknown as Survey['views'] }
}

/** @throws CommandError if no member has the name */
export function findMember({ members }: Reached, name: string): MemberStatus {
  const member = members.find((candidate) => candidate.name === name)
  if (member !== undefined) return member
  const names = listNames(members) || 'not known yet'
  throw new CommandError('ERR_REFUSED', `No member is named ${name}. The members are ${names}`)
}
