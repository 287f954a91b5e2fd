/** A mixed cluster: its members, and what has to be equal on all of them. */

import { isDeepStrictEqual } from 'node:util'
import type { ConfState, LogIndex, NodeId, Term } from 'quorate'
import { ForeignMember } from './foreign-member.ts'
import type { Progress } from './machine.ts'
import type { Change, Member, MemberStatus } from './member.ts'
import { QuorateMember } from './quorate-member.ts'
import { StepError, until } from './wait.ts'

/** What all members have said at the same time. */
export interface Agreement {
  readonly leader: NodeId
  readonly term: Term
  /** The last entry, which is committed and applied on each of them. */
  readonly index: LogIndex
  readonly confState: ConfState
  readonly machine: Progress
}

export class Group {
  readonly members = new Map<NodeId, Member>()
  /** Those that are being removed: what becomes of them does not matter. */
  readonly departing = new Set<NodeId>()
  /** What was acknowledged last, by key: it has to be there at the end. */
  readonly acknowledged = new Map<string, string>()
  #commands = 0

  member(id: NodeId): Member {
    const member = this.members.get(id)
    if (member === undefined) throw new StepError(`There is no node ${id}`)
    return member
  }

  /** Those on quorate, whose dice can be loaded. */
  get quorates(): readonly QuorateMember[] {
    return [...this.members.values()].filter((member) => member instanceof QuorateMember)
  }

  get running(): readonly Member[] {
    return [...this.members.values()].filter(({ isRunning }) => isRunning)
  }

  /** Starts a member; the others hear where it is. */
  async start(id: NodeId): Promise<void> {
    await this.member(id).start()
    for (const member of this.running)
      if (member instanceof ForeignMember)
        await this.ask(member.id, 'hears where the others are', () => member.tellAddresses())
  }

  async stop(): Promise<void> {
    await Promise.all(this.running.map((member) => member.end()))
  }

  /** Waits until all members that run have the same term, leader, log, membership and state, and nothing is under way. */
  async agree(): Promise<Agreement> {
    let seen: readonly (readonly [Member, MemberStatus])[] = []
    return until(
      'All nodes agree',
      async () => {
        this.#lookForTheDead()
        seen = await Promise.all(this.running.map(async (member) => [member, await member.status()] as const))
        return agreementOf(seen)
      },
      () => seen.map(describe).join('\n'),
    )
  }

  /** Waits until somebody leads a settled group; hands leadership to `id` if that is somebody else. */
  async lead(id: NodeId): Promise<Agreement> {
    return until(`Node ${id} leads`, async () => {
      const agreement = await this.agree()
      if (agreement.leader === id) return agreement
      await this.member(agreement.leader).transfer(id)
      return null
    })
  }

  /**
   * Has a value written by a member, whoever leads; again if that was refused or its outcome is not known, which does no harm: it is
   * the same value.
   */
  async write(via: NodeId, key: string, value: string): Promise<void> {
    await until(`Node ${via} takes a write`, async () => {
      this.#lookForTheDead()
      await this.member(via).write({ id: `${via}-${++this.#commands}`, set: key, to: value })
      return true
    })
    this.acknowledged.set(key, value)
  }

  /** A linearizable read by a member, whoever leads. */
  async read(via: NodeId, key: string): Promise<string> {
    return until(`Node ${via} answers a read`, () => {
      this.#lookForTheDead()
      return this.member(via).read(key)
    })
  }

  /** Has a change proposed by the member that is to lead, until the membership is the one that is wanted. */
  async change(
    by: NodeId,
    changes: readonly Change[],
    wanted: { readonly voters: readonly NodeId[]; readonly learners: readonly NodeId[] },
  ): Promise<void> {
    await until(`The voters are ${wanted.voters.join(', ')}`, async () => {
      const { confState } = await this.statusOf(this.member(by))
      const { voters, learners, votersOutgoing } = confState
      if (isDeepStrictEqual({ voters, learners }, wanted) && votersOutgoing.length === 0) return true
      if (votersOutgoing.length > 0) return null
      await this.lead(by)
      await this.member(by).change(changes)
      return null
    })
  }

  /** Waits until all agree, then looks whether their whole state is equal, and nothing that was acknowledged is missing. */
  async check(): Promise<Agreement> {
    const agreement = await this.agree()
    const members = this.running.filter(({ id }) => isMember(agreement.confState, id))
    const images = await Promise.all(
      members.map((member) => this.ask(member.id, 'shows its state', () => member.image())),
    )
    const [first] = images
    const odd = members.find((_, at) => !isDeepStrictEqual(images[at], first))
    if (first === undefined || odd !== undefined)
      throw new StepError(`The state of node ${odd?.id} is not that of node ${members[0]?.id}`)
    const found = new Map(first.values)
    for (const [key, value] of this.acknowledged)
      if (found.get(key) !== value)
        throw new StepError(
          `"${key}" was acknowledged as "${short(value)}" and is "${short(found.get(key) ?? '')}"`,
        )
    return agreement
  }

  /** The members that run, at a glance; one that does not answer is left out. */
  async look(): Promise<readonly (readonly [Member, MemberStatus])[]> {
    this.#lookForTheDead()
    const seen = await Promise.allSettled(
      this.running.map(async (member) => [member, await member.status()] as const),
    )
    return seen.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
  }

  /** Asks a member that runs until it answers: on a busy machine a write to its disk may take seconds. */
  ask<T>(id: NodeId, what: string, question: () => Promise<T>): Promise<T> {
    return until(`Node ${id} ${what}`, async () => {
      this.#lookForTheDead()
      return { answer: await question() }
    }).then(({ answer }) => answer)
  }

  statusOf(member: Member): Promise<MemberStatus> {
    return this.ask(member.id, 'tells its status', () => member.status())
  }

  /** A node that has ended by itself has found something that must not be: no use in waiting for it. */
  #lookForTheDead(): void {
    for (const { id, kind, diedOf } of this.members.values())
      if (diedOf !== null && !this.departing.has(id))
        throw new StepError(`Node ${id} on ${kind} has ended by itself: ${diedOf}`)
  }
}

function isMember({ voters, learners }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || learners.includes(id)
}

/** Who runs and is no member, not yet or not any more, need not agree. */
function agreementOf(seen: readonly (readonly [Member, MemberStatus])[]): Agreement | null {
  const term = Math.max(...seen.map(([, status]) => status.term))
  const leading = seen.find(([, status]) => status.role === 'leader' && status.term === term)
  if (leading === undefined) return null
  const [{ id: leader }, { commit: index, confState, machine }] = leading
  const isEqual = seen.every(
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

function describe([member, status]: readonly [Member, MemberStatus]): string {
  const { role, term, leader, firstIndex, lastIndex, commit, applied, confState, machine } = status
  const { voters, votersOutgoing, learners } = confState
  return (
    `  node ${member.id} (${member.kind}): ${role} of term ${term}, leader ${leader}, log ${firstIndex} to ${lastIndex}, ` +
    `commit ${commit}, applied ${applied}, voters ${voters.join()}|${votersOutgoing.join()}, learners ${learners.join()}, ` +
    `${machine.count} commands, checksum ${machine.digest}`
  )
}

function short(value: string): string {
  return value.length > 40 ? `${value.slice(0, 40)}…` : value
}
