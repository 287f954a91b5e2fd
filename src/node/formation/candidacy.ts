/**
 * Bootstraps a cluster whose members are not known in advance (docs/internals/adr/0026-expected-size.md).
 *
 * A candidate is a node with `expectedSize` that has never held data or seen a running cluster. It publishes its state in
 * its description, and polls those of the others. Agreeing on a set is not enough: A may see that A, B and C agree and
 * start, while a new DNS answer makes C agree with D and E. Each candidate therefore stores a vote for one set, and keeps it
 * until that set has become a cluster or provably never will:
 *
 * 1. It votes for a set once all candidates in it see exactly that set. The vote names some of them as the initial members.
 * 2. An initial member is prepared once the whole set has voted.
 * 3. The cluster starts once a majority of the initial members is prepared. The rest of the set then joins it.
 *
 * The whole set must vote, because two sets may overlap only in candidates that are not initial members.
 *
 * Step 3 lets the others give up a set whose member has disappeared. They cannot know whether it saw all votes, but if half
 * of the initial members withdraw, and so never prepare, it cannot have bootstrapped.
 */

import { lowestOf } from '../api/cluster-version.ts'
import { withoutFix } from '../api/errors.ts'
import { type Cluster, newCluster } from '../cluster/cluster-record.ts'
import type { Identity } from '../cluster/identity.ts'
import type { Ballot, Nominee, Vote } from '../cluster/metadata.ts'
import type { Config } from '../runtime/config.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Candidate } from './candidate.ts'
import { discover, type Discovery, discoveryTimeoutMs } from './discovery.ts'
import type { Formation } from './formation.ts'

type Options = Config<
  | 'id'
  | 'name'
  | 'kind'
  | 'expectedSize'
  | 'voterCount'
  | 'seeds'
  | 'transport'
  | 'clock'
  | 'log'
  | 'electionTimeoutMs'
>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly identity: Identity
  readonly formation: Pick<Formation, 'bootstrap' | 'initialState' | 'setWaitingReason'>
}

/** A new ballot, the cluster to start, or the reason to wait. */
type Step = Ballot | Cluster | string

/**
 * A candidate withdraws its vote for a set that has not voted unanimously after this many election timeouts, and at least
 * as many polls. One poll of a large set can take longer than all those timeouts.
 */
const voteTimeouts = 5

export class Candidacy {
  readonly #options: Options
  readonly #parts: Parts
  #sees: readonly number[] | null = null
  /** The time of the last change of the ballot, or of the start. */
  #changedAt: number
  #pollsSinceChange = 0
  #lastPollMs = 0

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.#changedAt = options.clock.now()
  }

  /** This node's description, for as long as it may bootstrap a cluster. */
  get self(): Candidate | null {
    const { id, name, kind, transport } = this.#options
    const { ballot, storageId, initialVersion, hasSeenCluster } = this.#parts.identity
    const { initialState } = this.#parts.formation
    if (hasSeenCluster || name === null) return null
    const address = transport.advertisedAddress ?? null
    return {
      id,
      name,
      address,
      storageId,
      kind,
      initialState,
      ...initialVersion,
      voterCount: this.#options.voterCount,
      sees: this.#sees,
      ...ballot,
    }
  }

  /** Polls the peers once, and takes the next step. If a cluster without this node is running, it records that instead. */
  async advance(): Promise<void> {
    const { seeds, clock, log, electionTimeoutMs } = this.#options
    const { lifecycle, tasks, identity, formation } = this.#parts
    // DNS may no longer list the initial members.
    const nominees =
      identity.ballot.vote?.cluster.initialMembers.flatMap(({ address }) => address ?? []) ?? []
    // The candidates may be overloading each other, and agree only after a poll in which all of them respond in time.
    const isSequential = this.#lastPollMs >= discoveryTimeoutMs(electionTimeoutMs)
    const startedAt = clock.now()
    const found = await discover({ ...this.#options, seeds: [...seeds, ...nominees], isSequential }).catch(
      withoutFix,
    )
    this.#lastPollMs = clock.now() - startedAt
    this.#pollsSinceChange++
    const { self } = this
    if (!lifecycle.isRunning || self === null) return
    const running = typeof found === 'string' ? [] : found.responses.map(({ cluster }) => cluster)
    const own = running.find((cluster) => isInitialMember(self, cluster))
    if (own === undefined && running.length > 0) {
      formation.setWaitingReason('this node is joining a running cluster')
      return void (await tasks.spawn(identity.markClusterSeen()))
    }
    const step = own ?? (typeof found === 'string' ? found : this.#nextStep(self, found))
    if (typeof step === 'string') {
      const reason = `waiting to bootstrap a cluster of at least ${this.#options.expectedSize}: ${step}`
      formation.setWaitingReason(reason)
      if (clock.now() - this.#changedAt >= 2 * electionTimeoutMs) log('warn', reason)
    } else if ('round' in step) {
      await tasks.spawn(identity.setBallot(step))
      this.#changedAt = clock.now()
      this.#pollsSinceChange = 0
    } else formation.bootstrap(step)
  }

  #nextStep(self: Candidate, found: Discovery): Step {
    // A node that has several addresses responds more than once.
    const candidates = found.nonMembers.flatMap(({ candidate }) => candidate ?? [])
    const byNode = new Map(candidates.map((one) => [`${one.storageId} ${one.address}`, one]))
    const isListed = byNode.delete(`${self.storageId} ${self.address}`)
    const others = [...byNode.values()]
    this.#sees = null
    if (self.vote !== null) return this.#resolveVote(self, self.vote, others)
    // A peer that has voted waits for this node's vote, whatever DNS says by now.
    for (const { vote } of others)
      if (vote?.cluster.initialState === self.initialState && roundOf(self, vote) === self.round)
        return { round: self.round, vote: { ...vote, phase: 'voted' } }
    const problem = this.#checkSet(self, others, isListed, found.obstacles)
    if (problem !== null) return problem
    const all = [self, ...others].sort((a, b) => a.id - b.id)
    const sees = all.map(({ storageId }) => storageId)
    this.#sees = sees
    const dissenter = others.find((other) => other.sees?.join() !== sees.join())
    if (dissenter !== undefined) return `node ${dissenter.name} does not see the same nodes: ${namesOf(all)}`
    // The number of voters must not depend on how many candidates happen to be running.
    const members = all
      .slice(0, this.#options.expectedSize as number)
      .map(({ id, name, address, storageId }) => ({ id, name, address, storageId }))
    const cluster = newCluster(members, self.initialState, lowestOf(...all), self.voterCount)
    const rounds = all.map(({ storageId, round }) => [storageId, round] as const)
    return { round: self.round, vote: { cluster, rounds, phase: 'voted' } }
  }

  /** Returns why these nodes cannot bootstrap a cluster, or `null` if they can. */
  #checkSet(
    self: Candidate,
    others: readonly Candidate[],
    isListed: boolean,
    obstacles: readonly string[],
  ): string | null {
    const { seeds, expectedSize } = this.#options
    const all = [self, ...others]
    if (obstacles.length > 0) return obstacles.join('; ')
    if (!isListed) return `this node is not among the addresses of ${seeds.join(', ')}`
    if (all.length < (expectedSize as number))
      return `found ${all.length} at ${seeds.join(', ')}: ${namesOf(all)}`
    for (const other of others) {
      if (other.kind !== self.kind) return `node ${other.name} is a ${other.kind}, not a ${self.kind}`
      if (other.initialState !== self.initialState)
        return `the initial state of node ${other.name} (checksum ${other.initialState}) differs from that of this node (${self.initialState})`
      if (other.voterCount !== self.voterCount)
        return `node ${other.name} has the \`voterCount\` ${other.voterCount}, but this node has ${self.voterCount}`
      if (all.some((one) => one !== other && (one.name === other.name || one.id === other.id)))
        return `another node has the name or the id of node ${other.name} at ${other.address}`
    }
    return null
  }

  #resolveVote(self: Candidate, vote: Vote, others: readonly Candidate[]): Step {
    const { clock, electionTimeoutMs } = this.#options
    const { round } = self
    const members = vote.cluster.initialMembers
    const present = [self, ...others].filter((one) => roundOf(one, vote) !== undefined)
    const isOurs = (one: Candidate): boolean => setOf(one.vote) === setOf(vote)
    const withPhase = (...phases: Vote['phase'][]) =>
      members.filter(({ storageId }) =>
        present.some(
          (one) =>
            one.storageId === storageId && isOurs(one) && phases.includes(one.vote?.phase as Vote['phase']),
        ),
      )
    const [prepared, voted] = [withPhase('prepared'), withPhase('voted', 'prepared', 'withdrawn')]
    const isInitial = isInitialMember(self, vote.cluster)
    if (2 * prepared.length > members.length)
      return isInitial
        ? vote.cluster
        : `${namesOf(members)} have agreed, and one of them must start the cluster`
    // A candidate votes once per round, and starts another only when the set of its vote can never become a cluster.
    const hasLeft = (one: Candidate): boolean =>
      one.round > (roundOf(one, vote) as number) ||
      (one.round === roundOf(one, vote) && one.vote !== null && !isOurs(one))
    if (present.some(hasLeft) || 2 * withPhase('withdrawn').length >= members.length)
      return { round: round + 1, vote: null }
    const isUnanimous = vote.rounds.every(([storageId]) =>
      present.some((one) => one.storageId === storageId && isOurs(one)),
    )
    if (isInitial && vote.phase === 'voted') {
      if (prepared.length > 0 || isUnanimous) return { round, vote: { ...vote, phase: 'prepared' } }
      const waited = Math.min((clock.now() - this.#changedAt) / electionTimeoutMs, this.#pollsSinceChange)
      // A candidate that withdrew alone could no longer help a majority to prepare.
      if (waited >= voteTimeouts && 2 * voted.length >= members.length)
        return { round, vote: { ...vote, phase: 'withdrawn' } }
    }
    const missing = members.filter((member) => !voted.includes(member))
    return `${namesOf(members)} have agreed, and ${namesOf(missing) || (isUnanimous ? 'a majority' : 'the other nodes')} must confirm that. If most of them are gone for good, delete this node's directory`
  }
}

function isInitialMember({ id, storageId }: Nominee, { initialMembers }: Cluster): boolean {
  return initialMembers.some((member) => member.id === id && member.storageId === storageId)
}

/** Returns the round in which a node is part of a vote's set, if it is. */
function roundOf(node: Nominee, { rounds }: Vote): number | undefined {
  return rounds.find(([storageId]) => storageId === node.storageId)?.[1]
}

function setOf(vote: Vote | null): string {
  return JSON.stringify([vote?.cluster, vote?.rounds])
}

function namesOf(nodes: readonly { readonly name?: string | undefined }[]): string {
  return nodes
    .map(({ name = '' }) => name)
    .sort()
    .join(', ')
}
