/** Formats the output of `quorate-raft status`, in 80 columns. */

import { digestFormatLevel } from '../cluster/api/cluster-version.ts'
import type { MemberStatus } from '../cluster/operations/cluster-status.ts'
import type { Reached } from './client.ts'
import { type Diagnosis, knowsOnlyLeader } from './diagnosis.ts'
import { isDown, type Survey } from './survey.ts'
import {
  formatBytes,
  formatDuration,
  formatTime,
  listNames,
  plural,
  style,
  table,
  wrap,
  wrapQuoting,
} from './terminal.ts'
import { nextActivationOf } from './upgrade.ts'

const colors = { healthy: 'green', degraded: 'yellow', unavailable: 'red', split: 'red' } as const

/** A longer name is shortened in the middle, so that the table of members fits the line. */
const maxNameLength = 26

export function formatStatus(
  { views, failures }: Survey,
  { verdict, members, findings, warnings }: Diagnosis,
): string[] {
  const [{ clusterId, leader, machines, maxDataBytes }] = views
  const tolerance = describeTolerance(views[0], members)
  const summary = {
    healthy: tolerance,
    degraded: knowsOnlyLeader(views[0]) ? 'The cluster has a leader.' : tolerance,
    unavailable: 'The cluster has no leader, so it cannot serve requests.',
    split: 'The members form separate groups. The view of one of them follows.',
  }[verdict]
  const label = `${verdict.toUpperCase()}:`
  const lines = wrap(`${label} ${summary}`).map((line) => line.replace(label, style(colors[verdict], label)))

  if (members.length > 0) lines.push(...describeMembers(views[0], members))
  if (machines.length > 0) {
    const sizes = machines.map(({ name, dataBytes }) => `${name} ${formatBytes(dataBytes)}`)
    const quota = maxDataBytes === null ? 'no quota' : `quota ${formatBytes(maxDataBytes)}`
    lines.push('', ...wrap(`${sizes.join(', ')} (${quota})`, 'Data: '))
  }
  if (views.some(({ clients }) => clients > 0)) {
    const counts = views.map(({ name, clients }) => `${name} ${clients}`)
    lines.push('', ...wrap(counts.sort().join(', '), 'Clients: '))
  }
  lines.push(...describePackages(views[0], members))

  const isUnanimous = views.every((view) => view.leader === leader && view.clusterId === clusterId)
  if (!isUnanimous || leader === null)
    lines.push('', style('bold', 'What each member that responded believes'), ...views.flatMap(describeView))

  for (const { problem, nextStep, isQuoting } of findings)
    lines.push('', ...(isQuoting ? wrapQuoting : wrap)(problem), ...wrap(nextStep, '  Next: '))
  for (const warning of warnings) lines.push('', ...wrap(`${warning}.`, 'Warning: '))
  for (const { endpoint, error } of failures) {
    const member = members.find(({ address }) => address === endpoint)
    // The table already shows that this member is down.
    if (member?.isAlive === false && isDown(error)) continue
    // With a custom transport, the members' addresses are not endpoints, so a mismatch means nothing.
    const advice =
      member === undefined && members.length > 0 && isDown(error) && views[0].hasOwnTransport !== true
        ? '. No member has this address. To let its node join, move any old directory aside, and start it with an empty one, and with a running member in `join`. Otherwise delete it from --endpoints.'
        : ''
    lines.push('', ...wrap(error.message + advice).map((line) => style('dim', line)))
  }
  return lines
}

function describeMembers(view: Reached, members: readonly MemberStatus[]): string[] {
  const facts = [
    `Cluster ${view.clusterId}`,
    `created ${formatTime(view.createdAt ?? 0)}`,
    `application version ${view.version}`,
    ...(view.formatLevel > 1 ? [`format level ${view.formatLevel}`] : []),
  ]
  const hasZones = members.some(({ zone }) => zone !== null)
  const header = ['NAME', 'ROLE', 'VERSION', 'HEALTH', 'LAG', 'DISK', 'ZONE']
  const rows = members.map((member) => [...formatMember(member, view.leader), member.zone ?? '-'])
  const cells = [header, ...rows].map((row) => (hasZones ? row : row.slice(0, -1)))
  return [...wrap(facts.join(', ')).map((line) => style('dim', line)), '', ...table(cells)]
}

function describeView({ name, endpoint, clusterId, leader, term, members }: Reached): string[] {
  if (clusterId === null) return wrap(`${name} at ${endpoint}: not part of a cluster`, '- ')
  const heard = listNames(members.filter((member) => member.isAlive && member.name !== name)) || 'nobody'
  const belief = leader === null ? 'no leader' : `${leader} leads`
  return wrap(`${name} at ${endpoint}: ${belief} in term ${term}; hears from ${heard}`, '- ')
}

/**
 * Reports mixed versions of quorate, and a newer format level (the version of quorate's replicated formats)
 * that the operator can put into effect. Neither counts as a problem.
 */
function describePackages(view: Reached, members: readonly MemberStatus[]): string[] {
  const lines: string[] = []
  const known = members.filter(({ packageVersion }) => packageVersion !== null)
  if (new Set(known.map(({ packageVersion }) => packageVersion)).size > 1) {
    const versions = known.map(({ name, packageVersion }) => `${name} ${packageVersion}`)
    lines.push('', ...wrap(versions.join(', '), 'Package versions: '))
  }

  const { formatLevel } = nextActivationOf(view)
  // The advice requires a leader, because a new cluster activates its level by itself once it has one.
  if (formatLevel > view.formatLevel && view.blockedBy.length === 0 && view.leader !== null) {
    const advice = 'Run `quorate-raft activate` once you no longer need to roll back the package.'
    const reason =
      view.formatLevel < digestFormatLevel
        ? ' Until then, a crafted command can pass for the retry of an idempotency key.'
        : ''
    lines.push('', ...wrap(`All members support format level ${formatLevel}. ${advice}${reason}`))
  }
  return lines
}

function describeTolerance(
  { failureTolerance, voterCount, toleratesZoneLoss, refusesCommands }: Reached,
  members: readonly MemberStatus[],
): string {
  if (refusesCommands) return 'The cluster refuses all commands, and serves only reads.'
  const voters = members.filter(({ role }) => role === 'voter')
  const sentences = [
    `The cluster tolerates ${failureTolerance > 0 ? `the failure of ${plural(failureTolerance, 'voter')}` : 'no failure'}.`,
  ]
  if (toleratesZoneLoss !== null)
    sentences.push(`It ${toleratesZoneLoss ? 'tolerates' : 'does not tolerate'} the loss of a zone.`)
  if (voterCount !== null && voters.length < voterCount) {
    sentences.push(
      `It has ${voters.length} of ${plural(voterCount, 'voter')} until more members are promoted.`,
    )
  }
  if (voters.length === 1) sentences.push(`${voters[0]?.name} alone holds the latest writes.`)
  return sentences.join(' ')
}

function formatMember(member: MemberStatus, leader: string | null): string[] {
  const { name, role, version, silenceMs, lagEntries, diskLatencyMs } = member
  const health = member.health === 'ready' && member.isOverloaded ? 'overloaded' : member.health
  const half = (maxNameLength - '..'.length) / 2
  return [
    name.length > maxNameLength ? `${name.slice(0, half)}..${name.slice(-half)}` : name,
    name === leader ? 'leader' : role,
    String(version ?? '-'),
    health === null
      ? style('red', `down ${formatDuration(silenceMs)}`)
      : style(health === 'ready' ? 'green' : 'yellow', health),
    lagEntries === null ? '-' : new Intl.NumberFormat('en', { notation: 'compact' }).format(lagEntries),
    diskLatencyMs === null ? '-' : formatDuration(diskLatencyMs),
  ]
}
