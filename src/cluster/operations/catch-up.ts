/**
 * The last part of a node's start, from `catching-up` to `started` (see `runtime/states.ts`).
 *
 * Here, a member's vote is its place among the voters, and a vote moves when the leader promotes a learner in
 * place of a voter. A learner that is about to get a vote must not be ready yet, or a rolling update would
 * stop the next voter too early. The learner therefore stays in `awaiting-vote` until the leader grants a
 * clearance, which confirms that no promotion is due. The same applies to a member that is later demoted.
 */

import { InvariantError } from '../../base/errors.ts'
import { RefusedError, withoutFix } from '../../common/api/errors.ts'
import { membersOf } from '../state/membership.ts'
import type { Admin } from './admin.ts'
import { awaitClearance, type ClearanceParts } from './clearance.ts'
import { anyConfIndex } from './leader-admin.ts'

type Parts = ClearanceParts & { readonly admin: Admin }

/**
 * The number of election timeouts after which a learner that awaits a vote logs a warning. With the default
 * options, a vote moves within about ten election timeouts.
 */
const overdueTimeouts = 20

/** Retries until the node has started or no longer serves. */
export async function catchUp(parts: Parts): Promise<void> {
  const { config, lifecycle, tasks, liveness } = parts
  while (lifecycle.isServing) {
    try {
      await completeStart(parts)
      return awaitVoteAfterDemotions(parts)
    } catch (error) {
      if (error instanceof InvariantError) return lifecycle.fail(error)
      if (!(lifecycle.isServing as boolean)) return
      if (liveness.activeLeader !== null) {
        // If the update of the node's address is refused for these reasons, an operator probably has to act.
        const isPersistent =
          error instanceof RefusedError && ['invalid-conf-change', 'quorum-at-risk'].includes(error.reason)
        config.log(isPersistent ? 'warn' : 'info', `startup is not complete; retrying: ${withoutFix(error)}`)
      }
      await tasks.sleep(config.electionTimeoutMs / 2)
    }
  }
}

/**
 * Waits until the node has caught up. A node with the `name` option manages its own membership, so it then
 * updates its address, and waits for any vote that is due to it.
 */
async function completeStart(parts: Parts): Promise<void> {
  const { config, lifecycle, tasks, reads, applier, admin } = parts
  const context = () => tasks.backgroundContext(5 * config.electionTimeoutMs)
  await reads.barrier('linearizable', context())

  const self = membersOf(applier.membership).find(({ id }) => id === config.id)
  if (config.name === null || self === undefined) return lifecycle.enter('started')
  const address = config.transport.advertisedAddress ?? self.address
  if (address !== null && address !== self.address)
    await admin.changeMembership({ update: self.id, address }, anyConfIndex, context())

  if (isPromotable(parts)) {
    if (lifecycle.state === 'catching-up') lifecycle.enter('awaiting-vote')
    await awaitVote(parts)
    // Catch up again, so that the node's own membership shows whether it has become a voter.
    await reads.barrier('linearizable', context())
  }
  lifecycle.enter('started')
}

/** Waits until the leader has decided whether this node votes, and warns if that takes long. */
async function awaitVote(parts: Parts, onDenied?: () => void): Promise<void> {
  const { clock, log, electionTimeoutMs } = parts.config
  const overdueMs = overdueTimeouts * electionTimeoutMs
  const cancel = clock.setTimer(overdueMs, () => {
    const diskMs = Math.round(parts.writes.latency.summary().p99Ms)
    const cause =
      diskMs >= electionTimeoutMs / 2
        ? `a learner must catch up within ${electionTimeoutMs} ms to be promoted, but a write to this disk takes up to ${diskMs} ms`
        : "either a voter is down and keeps its vote for `voterTimeoutMs`, or a learner has not caught up; see the leader's log"
    log('warn', `this node is not ready, because it has waited ${overdueMs} ms for a vote to move: ${cause}`)
  })
  await awaitClearance(parts, 'start', parts.tasks.backgroundContext(Infinity), onDenied).finally(cancel)
}

/** Returns whether this node is a learner that the leader may promote. */
function isPromotable({ config, applier }: Parts): boolean {
  return (
    config.role === 'voter' &&
    config.name !== null &&
    applier.membership.confState.learners.includes(config.id)
  )
}

/**
 * A member can also lose its vote without a restart, while it is cut off. After each such demotion, it asks
 * for the clearance again. The member remains `started` if the leader grants the first request. A denial
 * means that the vote is about to return, so the member is `awaiting-vote` until the clearance is granted.
 */
function awaitVoteAfterDemotions(parts: Parts): void {
  const { lifecycle, events } = parts
  // At most one wait for the clearance runs at a time. A demotion during that wait needs no other one.
  let isAsking = false
  const onDenied = (): void => {
    // A denial can still arrive after the wait has failed. Nothing would then end `awaiting-vote`.
    if (isAsking && lifecycle.state === 'started' && lifecycle.departure === null)
      lifecycle.enter('awaiting-vote')
  }
  const ask = async (): Promise<void> => {
    isAsking = true
    // The request fails only if the node no longer serves.
    await awaitVote(parts, onDenied).catch(() => {})
    isAsking = false
    if (lifecycle.state === 'awaiting-vote') lifecycle.enter('started')
  }

  // The event does not say what has changed, so a demotion shows as a change of `isPromotable`.
  let wasPromotable = isPromotable(parts)
  events.listen('on', 'membershipChanged', () => {
    const isDemoted = isPromotable(parts) && !wasPromotable
    wasPromotable = isPromotable(parts)
    if (isDemoted && !isAsking && lifecycle.departure === null) void ask()
  })
}
