/** A mixed cluster: client operations with retries, and checks that the members converge. */

import { isDeepStrictEqual } from 'node:util'
import type { ConfState, LogIndex, NodeId, Term } from 'quorate'
import { ForeignMember } from './foreign-member.ts'
import type { Fingerprint } from './machine.ts'
import type { Change, Member, MemberStatus } from './member.ts'
import { QuorateMember } from './quorate-member.ts'
import { StepError, waitFor } from './wait.ts'

/** The state that all running members report after converging. */
export interface ConvergedState {
  readonly leader: NodeId
  readonly term: Term
  /** The last log index, committed and applied on every member. */
  readonly index: LogIndex
  readonly confState: ConfState
  readonly machine: Fingerprint
}

export class Cluster {
  readonly members = new Map<NodeId, Member>()
  /** Members that are being or have been removed. Their crashes are ignored. */
  readonly departing = new Set<NodeId>()
  /** The last acknowledged value of each key. */
  readonly acknowledged = new Map<string, string>()
  #commandCount = 0

  member(id: NodeId): Member {
    const member = this.members.get(id)
    if (member === undefined) throw new StepError(`Unknown node ${id}`)
    return member
  }

  get quorateMembers(): readonly QuorateMember[] {
    return [...this.members.values()].filter((member) => member instanceof QuorateMember)
  }

  get running(): readonly Member[] {
    return [...this.members.values()].filter(({ isRunning }) => isRunning)
  }

  /** Starts a member and distributes its new address. */
  async start(id: NodeId): Promise<void> {
    await this.member(id).start()
    for (const member of this.running)
      if (member instanceof ForeignMember)
        await this.retry(member.id, 'accept the peer addresses', () => member.sendAddresses())
  }

  async stop(): Promise<void> {
    await Promise.all(this.running.map((member) => member.kill()))
  }

  /** Waits until all running members have the same term, leader, last index, configuration and applied state. */
  async converge(): Promise<ConvergedState> {
    let statuses: readonly (readonly [Member, MemberStatus])[] = []
    return waitFor(
      'the cluster to converge',
      async () => {
        this.#assertNoCrashes()
        statuses = await Promise.all(
          this.running.map(async (member) => [member, await member.status()] as const),
        )
        return convergedState(statuses)
      },
      () => statuses.map(formatStatus).join('\n'),
    )
  }

  /** Transfers leadership to `id` if necessary and waits for convergence. */
  async makeLeader(id: NodeId): Promise<ConvergedState> {
    return waitFor(`node ${id} to become leader`, async () => {
      const state = await this.converge()
      if (state.leader === id) return state
      await this.member(state.leader).transferLeadership(id)
      return null
    })
  }

  /** Writes through member `via`. Retries on any error, which is safe because the write is idempotent. */
  async write(via: NodeId, key: string, value: string): Promise<void> {
    await waitFor(`a write through node ${via}`, async () => {
      this.#assertNoCrashes()
      await this.member(via).write({ id: `${via}-${++this.#commandCount}`, key, value })
      return true
    })
    this.acknowledged.set(key, value)
  }

  /** Performs a linearizable read through member `via`, with retries. */
  async read(via: NodeId, key: string): Promise<string> {
    return waitFor(`a read through node ${via}`, () => {
      this.#assertNoCrashes()
      return this.member(via).read(key)
    })
  }

  /** Makes `proposer` the leader and has it propose `changes` until the configuration matches `expected`. */
  async changeConfig(
    proposer: NodeId,
    changes: readonly Change[],
    expected: { readonly voters: readonly NodeId[]; readonly learners: readonly NodeId[] },
  ): Promise<void> {
    await waitFor(`the voters to be ${expected.voters.join(', ')}`, async () => {
      const { confState } = await this.statusOf(this.member(proposer))
      const { voters, learners, votersOutgoing } = confState
      if (isDeepStrictEqual({ voters, learners }, expected) && votersOutgoing.length === 0) return true
      if (votersOutgoing.length > 0) return null
      await this.makeLeader(proposer)
      await this.member(proposer).changeConfig(changes)
      return null
    })
  }

  /** Waits for convergence, then verifies that all state machines are equal and contain every acknowledged write. */
  async verify(): Promise<ConvergedState> {
    const state = await this.converge()
    const members = this.running.filter(({ id }) => isMember(state.confState, id))
    const dumps = await Promise.all(
      members.map((member) => this.retry(member.id, 'dump its state', () => member.dump())),
    )
    const [first] = dumps
    const diverged = members.find((_, i) => !isDeepStrictEqual(dumps[i], first))
    if (first === undefined || diverged !== undefined)
      throw new StepError(`The state of node ${diverged?.id} differs from that of node ${members[0]?.id}`)
    const values = new Map(first.values)
    for (const [key, value] of this.acknowledged)
      if (values.get(key) !== value)
        throw new StepError(
          `Lost write to "${key}": expected "${truncate(value)}", got "${truncate(values.get(key) ?? '')}"`,
        )
    return state
  }

  /** Returns the status of each running member that responds. */
  async statuses(): Promise<readonly (readonly [Member, MemberStatus])[]> {
    this.#assertNoCrashes()
    const statuses = await Promise.allSettled(
      this.running.map(async (member) => [member, await member.status()] as const),
    )
    return statuses.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  }

  /** Retries an operation on a member. Under load, a disk write can block a node for longer than the request timeout. */
  retry<T>(id: NodeId, description: string, operation: () => Promise<T>): Promise<T> {
    return waitFor(`node ${id} to ${description}`, () => {
      this.#assertNoCrashes()
      return operation()
    })
  }

  statusOf(member: Member): Promise<MemberStatus> {
    return this.retry(member.id, 'report its status', () => member.status())
  }

  #assertNoCrashes(): void {
    for (const { id, implementation, crashReason } of this.members.values())
      if (crashReason !== null && !this.departing.has(id))
        throw new StepError(`Node ${id} (${implementation}) crashed: ${crashReason}`)
  }
}

function isMember({ voters, learners }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || learners.includes(id)
}

/** Returns null unless the members have converged. Ignores nodes outside the leader's configuration. */
function convergedState(statuses: readonly (readonly [Member, MemberStatus])[]): ConvergedState | null {
  const term = Math.max(...statuses.map(([, status]) => status.term))
  const leaderEntry = statuses.find(([, status]) => status.role === 'leader' && status.term === term)
  if (leaderEntry === undefined) return null
  const [{ id: leader }, { commit: index, confState, machine }] = leaderEntry
  const isEqual = statuses.every(
    ([{ id }, status]) =>
      !isMember(confState, id) ||
      (status.leader === leader &&
        status.term === term &&
        status.commit === index &&
        status.applied === index &&
        status.lastIndex === index &&
        isDeepStrictEqual(status.confState, confState) &&
        isDeepStrictEqual(status.machine, machine)),
  )
  return isEqual && confState.votersOutgoing.length === 0 ? { leader, term, index, confState, machine } : null
}

function formatStatus([member, status]: readonly [Member, MemberStatus]): string {
  const { role, term, leader, firstIndex, lastIndex, commit, applied, confState, machine } = status
  const { voters, votersOutgoing, learners } = confState
  return (
    `  node ${member.id} (${member.implementation}): ${role} of term ${term}, leader ${leader}, log ${firstIndex} to ${lastIndex}, ` +
    `commit ${commit}, applied ${applied}, voters ${voters.join()}|${votersOutgoing.join()}, learners ${learners.join()}, ` +
    `${machine.count} commands, checksum ${machine.checksum}`
  )
}

function truncate(value: string): string {
  return value.length > 40 ? `${value.slice(0, 40)}…` : value
}
