/**
 * How a host leaves its cluster. It announces that in its reports, and waits until the leader of the catalog has moved or
 * dropped its replicas. It chooses no successors itself, because other hosts may be leaving at the same time.
 */

import { OutcomeUnknownError, RefusedError } from '../node/api/errors.ts'
import { type RequestContext, refusalError, unknownOutcomeError } from '../node/embedding.ts'
import { GroupError } from './errors.ts'
import type { HostParts } from './parts.ts'
import { quorumsOf, type Quorums } from './placement-facts.ts'
import { hasQuorum, planReplicas } from './placement.ts'

/** While it waits, the host asks the others which replicas work at this interval, in election timeouts. */
const surveyTimeouts = 2

/** Takes this host out of the cluster, after which the caller must stop it. See `RaftHost.leave`. */
export async function leaveCluster(parts: HostParts, context: RequestContext): Promise<void> {
  await vacate(parts, context, () =>
    parts.member.leave(context).then(
      () => true,
      (error: unknown) => {
        if (error instanceof RefusedError && error.reason === 'host-in-use') return false
        throw error
      },
    ),
  )
}

/**
 * Waits until this host has neither replicas nor a vote. See `RaftHost.evacuate`.
 * @returns a function that withdraws the announcement that the host is leaving
 */
export function evacuate(parts: HostParts, context: RequestContext): Promise<() => void> {
  const { catalog, member } = parts
  return vacate(parts, context, async () => {
    await member.giveUpVote(context)
    return !catalog.load.has(member.config.name as string)
  })
}

/**
 * Announces that this host is leaving, waits until it has no replicas, and calls `finish`.
 * @param finish - resolves with false if a replica has been placed on this host in the meantime
 * @returns a function that withdraws the announcement. A failure withdraws it too
 */
async function vacate(
  parts: HostParts,
  context: RequestContext,
  finish: () => Promise<boolean>,
): Promise<() => void> {
  const { member, replicas } = parts
  // The announcement starts the moves. A move waits only a few election timeouts for a job, so a longer run would be aborted.
  await replicas.finishTasks(context)
  const endAnnouncement = member.lifecycle.announceLeave()
  const withdraw = (): void => {
    endAnnouncement()
    member.reports.refresh()
  }
  member.reports.refresh()
  try {
    do {
      await awaitMoves(parts, context)
      const deletions = Array.from(replicas.all.keys(), (name) => replicas.synchronize(name))
      await member.tasks.race(Promise.all(deletions), context, (cancellation) =>
        unknownOutcomeError('The replicas have moved, and are being deleted', cancellation),
      )
    } while (!(await finish()))
    return withdraw
  } catch (error) {
    withdraw()
    throw error
  }
}

/** Resolves once the current catalog lists no replica on this host. */
async function awaitMoves(parts: HostParts, context: RequestContext): Promise<void> {
  const { catalog, member, replicas, balancer } = parts
  const { clock, electionTimeoutMs } = member.config
  const isEmpty = (): boolean => !catalog.load.has(member.config.name as string)
  let quorums: Quorums | null = null
  try {
    await member.reads.barrier('linearizable', context)
    replicas.markCatalogCurrent()
    while (!isEmpty()) {
      const surveyAt = clock.now() + surveyTimeouts * electionTimeoutMs
      await member.tasks.until(
        () => isEmpty() || clock.now() >= surveyAt,
        context,
        (cancellation) => refusalError('Cannot leave', cancellation),
      )
      // The responses only explain a failure. Close to the deadline, too few of them would arrive.
      if (!isEmpty() && context.deadline - clock.now() > 2 * electionTimeoutMs)
        quorums = quorumsOf(await balancer.collect(context))
    }
  } catch (error) {
    throw isEmpty() || !member.lifecycle.isServing ? error : explain(parts, quorums, error)
  }
}

/** Returns an error that says why this host still has replicas, and what a stop would lose. */
function explain({ catalog, member, observer }: HostParts, quorums: Quorums | null, cause: unknown): Error {
  const self = member.config.name as string
  const hosts = observer.observe()
  const lastCopies: string[] = []
  const lostQuorums: string[] = []
  let obstacle: { readonly group: string; readonly reason: 'no-quorum' | 'no-spare-host' } | undefined
  for (const group of catalog.groups.values()) {
    if (!group.replicas.some(({ host }) => host.name === self)) continue
    const facts = observer.describe(group, hosts, quorums)
    if (facts.replicas.every(({ host, state }) => host === self || state === 'joining'))
      lastCopies.push(group.name)
    else if (hasQuorum(facts) && !hasQuorum(facts, (host) => host === self)) lostQuorums.push(group.name)
    const plan = planReplicas(facts, hosts)
    if (plan.type === 'blocked' && group.target.includes(self) && !catalog.moving.has(group.name))
      obstacle ??= { group: group.name, reason: plan.reason }
  }
  const losses = [
    ...(lastCopies.length > 0 ? [`take away the only copy of ${listGroups(lastCopies)}`] : []),
    ...(lostQuorums.length > 0 ? [`end the quorum of ${listGroups(lostQuorums)}`] : []),
  ]
  const loss = `Stopping it would ${losses.join(', and ') || `take away ${catalog.load.get(self)} of the cluster's replicas`}`
  if (obstacle === undefined) {
    const problem = member.view.activeLeader === null ? 'the catalog has no leader' : 'they are still moving'
    return new OutcomeUnknownError(
      `Host ${self} has not left, and has replicas because ${problem}. ${loss}`,
      cause,
      null,
      'Any moves that have started continue; repeat the call to leave',
    )
  }
  const [problem, fix] =
    obstacle.reason === 'no-quorum'
      ? ['has no quorum', 'Start a majority of its replicas, or delete it']
      : ['needs its replica, and no other host can take it', "Start another host, or keep this host's data"]
  return new GroupError(
    obstacle.reason,
    `Host ${self} cannot leave, because group ${obstacle.group} ${problem}. ${loss}`,
    fix,
    { cause },
  )
}

function listGroups(names: readonly string[]): string {
  const rest = names.length > 3 ? ` and ${names.length - 3} more` : ''
  return `${names.length > 1 ? 'groups' : 'group'} ${names.slice(0, 3).join(', ')}${rest}`
}
