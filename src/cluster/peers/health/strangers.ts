/**
 * Decides whether to accept input from a stranger: a peer that is not in this node's membership.
 *
 * Raft accepts a leader or a candidate from outside the configuration, because the recipient may have missed
 * the addition of that member (thesis §4.1). Without a further check, a removed node could claim an unused id
 * and a high term, append a command to each replica, and declare the command committed. A stranger is
 * therefore accepted only if there is reason to believe that this node lags: a member lists the stranger as a
 * voter, or this node has been without a leader for longer than an election takes.
 */

import { isMember } from '../../../core/conf-state.ts'
import type { NodeId } from '../../../core/types.ts'
import type { Member } from '../../api/members.ts'
import type { CoreHandle } from '../../runtime/core-handle.ts'
import type { Lifecycle } from '../../runtime/lifecycle.ts'
import type { Applier } from '../../state/applier.ts'
import { membersOf } from '../../state/membership.ts'
import type { Peers } from '../identity/peers.ts'
import type { Liveness } from './liveness.ts'
import type { Reports } from './reports.ts'

interface Parts {
  readonly lifecycle: Lifecycle
  readonly core: Pick<CoreHandle, 'leader'>
  readonly applier: Pick<Applier, 'membership'>
  readonly peers: Peers
  readonly liveness: Liveness
  readonly reports: Pick<Reports, 'provide' | 'onReceived'>
}

export class Strangers {
  readonly #parts: Parts
  /** The strangers that a member has reported as voters. */
  #confirmed: readonly NodeId[] = []

  constructor(parts: Parts) {
    this.#parts = parts
    const { applier, reports } = parts
    reports.provide('voters', () => membersOf(applier.membership).filter(({ role }) => role === 'voter'))
    reports.onReceived((_, { voters }) => this.#confirm(voters))
  }

  /** Returns whether the peer may act as a leader or a candidate toward this node. */
  accepts(peer: NodeId): boolean {
    const { lifecycle, core, applier, liveness } = this.#parts
    const { confState, removed } = applier.membership
    if (isMember(confState, peer)) return true
    if (removed.has(peer)) return false
    if (peer === core.leader || this.#confirmed.includes(peer)) return true
    // A node that has just been added knows no members until its first snapshot.
    if (confState.voters.length === 0) return true
    // All members that this node knows may have been replaced, so that none is left to confirm the leader.
    const isLeaderless = liveness.activeLeader === null && liveness.hasNoQuorum
    // Two more kinds of node would otherwise never accept a new member: a removed node, which gets no reports
    // that could confirm one, and a cut-off leader without `checkQuorum`, which never becomes leaderless.
    return lifecycle.isRemoved || isLeaderless || liveness.leadsWithoutQuorum
  }

  /** Records the strangers among the voters that a member has listed in its periodic report. */
  #confirm(voters: readonly Member[]): void {
    const { applier, peers } = this.#parts
    const { confState, removed } = applier.membership
    const isUnknown = (id: NodeId): boolean => !isMember(confState, id) && !removed.has(id)
    const added = voters.filter(({ id }) => isUnknown(id) && !this.#confirmed.includes(id))
    // This binds each id to its name, so that a peer with another certificate cannot use the id.
    peers.introduce(added)
    this.#confirmed = [...this.#confirmed.filter(isUnknown), ...added.map(({ id }) => id)]
  }
}
