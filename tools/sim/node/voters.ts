/** Checks who votes: that departures keep the quorum, and that the autopilot completes its work. */

import type { MembershipChange } from '../../../src/cluster/state/membership-change.ts'
import { ShutdownTimeoutError } from '../../../src/common/api/errors.ts'
import { isJoint, isMember } from '../../../src/core/conf-state.ts'
import type { ConfState, LogIndex, NodeId } from '../../../src/core/types.ts'
import type { Computer, RunningProcess } from './computer.ts'
import type { Deployment } from './deployment.ts'
import type { History } from './history.ts'
import type { World } from './world.ts'

export class VoterChecks {
  readonly #deployment: Deployment
  readonly #world: World
  /** The cluster that works after the faults, once that is known. */
  working: History | null = null
  /** The processes that have called `leave()`. Their computers may have other ids by the end of the run. */
  readonly #leavers = new Set<RunningProcess>()
  /** The changes that the operator has requested, whatever their outcome. */
  readonly #requests: MembershipChange[] = []

  constructor(deployment: Deployment) {
    this.#deployment = deployment
    this.#world = deployment.world
  }

  /** The number of voters in effect. `checkCounts` verifies that the operator has declared it. */
  get declaredCount(): number {
    const history = this.working ?? this.#deployment.leaders[0]?.history ?? this.#deployment.histories[0]
    return history?.voterCountAt(Infinity) ?? this.#initialCount
  }

  get #initialCount(): number {
    const { node, voters } = this.#world.config
    return node.voterCount ?? Math.max(3, voters)
  }

  /** Requests a change as the operator, and checks that a new number of voters has taken effect. */
  async change(process: RunningProcess, change: MembershipChange, timeoutMs: number): Promise<void> {
    const { node, history } = process
    const { confIndex } = node.status()
    this.#requests.push(change)
    await process.call('changeMembership()', timeoutMs, () => node.changeMembership(change, { timeoutMs }))
    if (history === null || !('voterCount' in change)) return

    const indexes = [confIndex, ...history.system.voterCounts.keys()].filter((index) => index >= confIndex)
    if (!indexes.some((index) => history.voterCountAt(index) === change.voterCount))
      this.#world.violated('ConfigAgreement', `the \`voterCount\` ${change.voterCount} has not taken effect`)
  }

  /** Declares the number of voters. Like `quorate-raft voters`, it waits for the demotions. */
  async setCount(process: RunningProcess, voterCount: number): Promise<void> {
    const timeoutMs = 10 * this.#world.config.node.electionTimeoutMs
    await this.change(process, { voterCount }, timeoutMs)
    const voters = (): number => process.node.members().filter(({ role }) => role === 'voter').length
    if (!(await this.#world.waitFor(() => voters() <= voterCount)))
      this.#deployment.failLiveness('the excess voters are not demoted')
  }

  /** Calls `leave()`, and checks that the cluster no longer needs the node if that resolves. */
  async leave(process: RunningProcess, timeoutMs: number): Promise<void> {
    const { node } = process
    this.#leavers.add(process)
    try {
      // The limit includes the wait for the storage when the node stops.
      await process.call('stop() by leave()', timeoutMs + 12_000, () => node.leave({ timeoutMs }))
    } catch (error) {
      if (!(error instanceof ShutdownTimeoutError)) throw error
    }
    this.#world.cover('node left')
    this.#checkVoteEnded(process, 'leave()')
  }

  /** Has `process` remove another member. */
  async remove(process: RunningProcess, member: RunningProcess, timeoutMs: number): Promise<void> {
    await process.call('changeMembership()', timeoutMs, () =>
      process.node.changeMembership({ remove: member.id }, { timeoutMs }),
    )
    this.#world.cover('node removed before a scale-in')
    this.#checkVoteEnded(member, 'the removal')
  }

  #checkVoteEnded({ id, history, number }: RunningProcess, call: string): void {
    if (history?.isVoter(id) === true)
      this.#world.violated('SafeRemoval', `${call} has resolved on node ${number}, which is still a voter`)
    if (history === null) return
    // The node may stop as a learner, so what must be durable is the end of its vote.
    const configurations = [...history.configurations]
    const last = configurations.findLastIndex(([, conf]) =>
      [...conf.voters, ...conf.votersOutgoing].includes(id),
    )
    if (last >= 0) this.checkRemoval(id, history, configurations[last + 1]?.[0])
  }

  /** Checks that a removal that has just resolved is safe. */
  checkRemoval(id: NodeId, history: History, index: LogIndex | undefined = history.departedAt.get(id)): void {
    const confState = history.configurations.get(index ?? 0)
    if (index === undefined || confState === undefined) return
    // A quorum of any later configuration will do, since another change may have followed.
    const knows = (voter: NodeId): boolean => {
      const computer = this.#deployment.find(voter, history)
      return computer?.history !== history || (computer.disk.image?.hardState?.commit ?? 0) >= index
    }
    const isSafe = [...history.configurations].some(
      ([at, { voters }]) => at >= index && 2 * voters.filter(knows).length > voters.length,
    )
    if (!isSafe)
      this.#world.violated(
        'SafeRemoval',
        `the removal of node ${id} at index ${index} has resolved, but no quorum has stored that it is committed`,
      )
  }

  /** Checks that the latest configuration of the replicas' cluster has a quorum. */
  checkQuorum(replicas: readonly Computer[], isDown: (computer: Computer) => boolean): void {
    const history = this.working ?? this.#deployment.histories[0]
    const isLost = (computer?: Computer): boolean => computer !== undefined && isDown(computer)
    if (history === undefined || this.#hasQuorum(history, history.confState, isLost)) return
    const numbers = (computers: readonly (Computer | undefined)[]): string =>
      computers.map((one) => one?.number).join()
    const voters = history.members
      .filter((id) => history.isVoter(id))
      .map((id) => this.#deployment.find(id, history))
    this.#world.violated(
      'Availability',
      `the quorum has ended although the documented procedures were followed: the voters are the nodes [${numbers(voters)}], of which [${numbers(voters.filter((one) => one && isDown(one)))}] are off. The replicas are [${numbers(replicas)}]`,
    )
  }

  /**
   * Returns whether any node has a configuration without a quorum. It need not be committed to block the
   * cluster.
   */
  mayLackQuorum(isDown: (computer: Computer) => boolean): boolean {
    const { histories, running } = this.#deployment
    // No computer has the id of a voter that has begun to rejoin under a new one.
    const isLost = (computer?: Computer): boolean => computer === undefined || isDown(computer)
    return (
      histories.some((history) => !this.#hasQuorum(history, history.confState, isLost)) ||
      running.some(
        ({ history, node }) => history !== null && !this.#hasQuorum(history, node.status().confState, isLost),
      )
    )
  }

  #hasQuorum(
    history: History,
    { voters, votersOutgoing }: Pick<ConfState, 'voters' | 'votersOutgoing'>,
    isDown: (computer?: Computer) => boolean,
  ): boolean {
    const isLost = (id: NodeId): boolean => isDown(this.#deployment.find(id, history))
    return [voters, votersOutgoing].every(
      (ids) => ids.length === 0 || 2 * ids.filter(isLost).length < ids.length,
    )
  }

  /** Returns what the autopilot has yet to do for a cluster without faults, or `null`. */
  pendingWork(history: History, isLost: (id: NodeId) => boolean): string | null {
    const { autopilot = {} } = this.#world.config.node
    const absent = history.evicted.find((id) => !isLost(id))
    if (absent !== undefined) return `the evicted node ${absent} does not rejoin`
    if (autopilot === false) return null
    const { confState } = history
    const { voters, learners } = confState
    if (isJoint(confState)) return 'the joint configuration does not end'
    // The default of a day is longer than any run.
    if (Number.isFinite(autopilot.removalTimeoutMs) && learners.some(isLost))
      return 'a dead learner is not evicted'
    const spares = learners.filter(
      (id) => !isLost(id) && this.#deployment.find(id, history)?.role === 'voter',
    )
    if (spares.length > 0 && voters.some(isLost)) return 'a dead voter is not exchanged'
    const count = history.voterCountAt(Infinity)
    if (voters.length > count) return `the cluster keeps more than ${count} voters`
    const computersOf = (ids: readonly NodeId[]): Computer[] =>
      ids.flatMap((id) => (isLost(id) ? [] : (this.#deployment.find(id, history) ?? [])))
    const eligible = computersOf([...voters, ...spares])
    // A second or fourth voter adds no fault tolerance.
    const target = eligible.length >= count ? count : eligible.length - 1 + (eligible.length % 2)
    if (voters.length < target) return `the cluster does not reach ${target} voters`
    const hasZones = new Set(eligible.map(({ zone }) => zone)).size > 1
    const first = inVotingOrder(
      eligible.filter(({ role }) => role === 'voter'),
      history,
    ).slice(0, voters.length)
    if (!hasZones && first.some(({ id }) => spares.includes(id ?? 0))) return 'a vote does not return'
    return voters.some(isLost) ||
      fewestPerZone(computersOf(voters), voters.length) <= fewestPerZone(eligible, voters.length)
      ? null
      : 'the voters are not spread over the zones'
  }

  /** Checks that each `voterCount` is the initial one, or that it follows from a request of the operator. */
  #checkDeclarations(history: History): void {
    const { histories, hasOperatorMistake } = this.#deployment
    const requested = new Set(
      this.#requests.flatMap((change) => ('voterCount' in change ? change.voterCount : [])),
    )
    const counts = [...history.system.voterCounts].sort(([a], [b]) => a - b)
    // A mistake may create a cluster with other initial members, and a recovered cluster inherits its count.
    let inherited = hasOperatorMistake
      ? histories.map(({ cluster }) => cluster.voterCount)
      : [this.#initialCount]

    for (const [index, count] of counts) {
      if (!inherited.includes(count) && !requested.has(count))
        this.#world.violated(
          'ConfigAgreement',
          `the \`voterCount\` became ${count} by itself at index ${index}`,
        )
      inherited = [count]
    }
  }

  /**
   * Checks that the number of voters moves away from the declared one only on request, or for a lost storage.
   */
  checkCounts(): void {
    const { node } = this.#world.config
    const replacements = this.#requests.flatMap((change) =>
      'replace' in change ? [change.replace.voters] : [],
    )
    for (const history of this.#deployment.histories) {
      if (node.autopilot !== false) this.#checkDeclarations(history)

      let before: ConfState | null = null
      for (const [index, after] of history.configurations) {
        const count = node.autopilot === false ? Infinity : history.voterCountAt(index)
        const { voters } = before ?? after
        const dropped = voters.filter((id) => !after.voters.includes(id))
        const isRequested =
          [...this.#leavers].some((leaver) => leaver.history === history && voters.includes(leaver.id)) ||
          dropped.some((id) => history.removedAt.has(id)) ||
          replacements.some(
            (ids) => ids.length === after.voters.length && after.voters.every((id) => ids.includes(id)),
          )
        if (after.voters.length < Math.min(count, voters.length) && !isRequested)
          this.#world.violated('ConfigAgreement', `the number of voters fell by itself at index ${index}`)
        // A leader that gives up its vote keeps it beside that of its successor, until it has transferred
        // leadership.
        if (after.voters.length > Math.max(count + 1, voters.length))
          this.#world.violated(
            'ConfigAgreement',
            `the cluster has ${after.voters.length} voters at index ${index}`,
          )
        if (!isRequested && dropped.some((id) => isMember(after, id))) this.#world.cover('voter exchanged')
        before = after
      }
    }
  }
}

/**
 * Returns the most voters in one zone if `count` of the computers vote and are spread evenly, or `Infinity`
 * if they are too few.
 */
export function fewestPerZone(computers: readonly Computer[], count: number): number {
  const ranks = computers.map(
    ({ zone }, i) => computers.slice(0, i + 1).filter((other) => other.zone === zone).length,
  )
  return ranks.sort((a, b) => a - b)[count - 1] ?? Infinity
}

/** Sorts the initial members first, and then by number. */
export function inVotingOrder(computers: readonly Computer[], history: History | undefined): Computer[] {
  const rankOf = ({ name, number }: Computer): number =>
    number + (history?.cluster.initialMembers.some((initial) => initial.name === name) === true ? 0 : 1000)
  return computers.toSorted((a, b) => rankOf(a) - rankOf(b))
}
