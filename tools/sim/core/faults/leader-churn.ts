import { emptyConfState } from '../../../../src/core/conf-state.ts'
import { majoritySize } from '../../../../src/core/quorum/majority.ts'
import type { LogIndex, NodeId } from '../../../../src/core/types.ts'
import { directionsBetween } from '../../common/env/partitions.ts'
import type { Rng } from '../../common/env/rng.ts'
import { electionTimeout, roundTripTime } from '../config.ts'
import type { SimNode } from '../env/node.ts'
import type { World } from '../world.ts'
import type { FaultTargets } from './targets.ts'

interface Duel {
  readonly rivals: readonly [SimNode, SimNode]
  /** Receives entries from both rivals. Its vote is needed only in small clusters. */
  readonly sharedFollower: SimNode
  /** The nodes that vote for each rival in turn. */
  readonly electors: readonly SimNode[]
  readonly rng: Rng
  roundsLeft: number
  /** Whether the shared follower gets the vote request, and so learns the term before the entries. */
  asksSharedFollower: boolean
  /** Whether the current rival has been elected. */
  hasWon: boolean
}

/** One rival's turn as leader. */
interface Turn {
  /** The value of `roundsLeft` during this turn. */
  readonly round: number
  /** The rival's last index when it was elected. */
  readonly lastIndex: LogIndex
  readonly pollsLeft: number
}

/**
 * Forces elections without waiting for timeouts. Bugs involving stale terms, late writes or leases
 * appear only when leaders change faster than disks and messages can keep up.
 */
export class LeaderChurn {
  readonly #world: World
  readonly #targets: FaultTargets
  #duel: Duel | null = null

  constructor(world: World, targets: FaultTargets) {
    this.#world = world
    this.#targets = targets
  }

  /** Isolates the leader and makes the other nodes forget it and campaign. */
  forceElection(rng: Rng): void {
    const leader = this.#targets.leader()
    const others = this.#targets.nodes.filter(({ id }) => id !== leader?.id)
    if (leader === undefined || others.length === 0) return
    this.#world.cover('forced election')
    this.#targets.network.isolate(leader.id, true)
    this.#schedule(rng.between(80, 300), () => {
      this.#targets.network.isolate(leader.id, false)
    })
    for (const node of others) {
      node.withRaw((raw) => raw.forgetLeader())
      // A node that has a leader ignores vote requests. Campaigning makes it forget the leader, so that it
      // can vote for the next candidate.
      this.#schedule(rng.between(1, 15), () => node.withRaw((raw) => raw.campaign()))
    }
    // Within one election timeout, write through the new leader and read from the old one. If its lease was
    // violated, the old leader serves a stale read.
    const challenger = rng.pick(others)
    const rounds = rng.between(1, 4)
    for (let i = 0; i < rounds; i++)
      this.#schedule(rng.between(10, 40), () => challenger.withRaw((raw) => raw.campaign()))
    for (let i = 0; i < 3; i++) {
      const { clients } = this.#targets
      const [write, read] = [rng.fork('write', i), rng.fork('read', i)]
      this.#schedule(rng.between(10, 60), () => {
        clients.flood(3, 'append', write, this.#targets.leader()?.id ?? null)
      })
      this.#schedule(rng.between(20, 110), () => {
        clients.flood(2, 'read', read, leader.id)
      })
    }
  }

  /**
   * Makes two nodes win elections alternately. Each replicates only to one shared follower, so their logs
   * diverge and the follower's log is overwritten repeatedly (figure 8), often during a disk stall.
   */
  duelingLeaders(rng: Rng): void {
    const leader = this.#targets.leader()
    const { voters } = leader?.raw?.status().confState ?? emptyConfState
    const nodes = this.#targets.nodes.filter(
      ({ id, isUp, isPaused }) => isUp && !isPaused && voters.includes(id),
    )
    if (leader === undefined || nodes.length < 3 || this.#duel !== null) return
    this.#world.cover('dueling leaders')
    // The rivals are the leader and the follower with the longest log, which can win an election.
    const lengths = new Map(nodes.map(({ id, raw }) => [id, raw?.status().lastIndex ?? 0]))
    const rank = ({ id }: SimNode): number =>
      id === leader.id ? Infinity : (lengths.get(id) ?? 0) * 1000 + rng.fork('rank', id).below(1000)
    const ranked = [...nodes].sort((a, b) => rank(b) - rank(a))
    const [first, second, ...rest] = ranked as [SimNode, SimNode, ...SimNode[]]
    const sharedFollower = rng.pick(rest)
    const others = rest.filter((node) => node !== sharedFollower)
    const hasQuorum = others.length + 1 >= majoritySize(voters.length)
    const electors = hasQuorum ? others : rest
    const roundsLeft = rng.between(2, 6)
    this.#duel = {
      // The current leader takes the first turn.
      rivals: roundsLeft % 2 === 0 ? [second, first] : [first, second],
      sharedFollower,
      electors,
      rng,
      roundsLeft,
      asksSharedFollower: false,
      hasWon: false,
    }
    this.#nextRound()
  }

  /** Starts a rival's turn when it is elected. */
  elected(id: NodeId): void {
    const duel = this.#duel
    // The recovery phase controls the network after the fault phase.
    if (duel === null || currentRival(duel).id !== id || !this.#world.faults.isActive) return
    const { sharedFollower, rng } = duel
    duel.hasWon = true
    this.#maybeStall(duel)
    this.#openOnly([id, sharedFollower.id])
    this.#targets.clients.flood(rng.between(1, 3), 'append', rng.fork('flood', rng.drawn), id)
    const lastIndex = currentRival(duel).raw?.status().lastIndex ?? 0
    this.#pollTurn(duel, { round: duel.roundsLeft, lastIndex, pollsLeft: 8 })
  }

  /** Polls about twice per round trip, and usually ends the turn once the follower has a new entry. */
  #pollTurn(duel: Duel, { round, lastIndex, pollsLeft }: Turn): void {
    const { sharedFollower, rng } = duel
    this.#world.scheduler.after(rng.exponential(roundTripTime(this.#world.config) / 2), () => {
      if (this.#duel !== duel || duel.roundsLeft !== round) return
      const [leader, follower] = [currentRival(duel).raw?.status(), sharedFollower.raw?.status()]
      const isReplicated =
        follower !== undefined && follower.term === leader?.term && follower.lastIndex > lastIndex
      if (pollsLeft <= 1 || (isReplicated && rng.below(3) > 0)) this.#nextRound()
      else this.#pollTurn(duel, { round, lastIndex, pollsLeft: pollsLeft - 1 })
    })
  }

  #nextRound(): void {
    const duel = this.#duel
    if (duel === null || !this.#world.faults.isActive) return
    const { electors, sharedFollower, rng } = duel
    if (duel.roundsLeft-- === 0) return this.#end()
    duel.hasWon = false
    duel.asksSharedFollower = rng.below(4) > 0
    const rival = currentRival(duel)
    // No election is needed if the rival is already the latest leader.
    if (this.#targets.leader() === rival) return this.elected(rival.id)
    const ids = [rival, ...electors].map(({ id }) => id)
    this.#openOnly(ids, duel.asksSharedFollower ? [rival.id, sharedFollower.id] : undefined)
    this.#campaign(duel, duel.roundsLeft, 6)
  }

  /** Makes the current rival campaign until it wins or runs out of tries. */
  #campaign(duel: Duel, round: number, tries: number): void {
    const rival = currentRival(duel)
    if (this.#duel !== duel || duel.roundsLeft !== round || duel.hasWon) return
    if (tries === 0 || !this.#world.faults.isActive) return this.#nextRound()
    // A node that knows a leader may ignore vote requests, including their term.
    const voters = duel.asksSharedFollower ? [...duel.electors, duel.sharedFollower] : duel.electors
    for (const node of [rival, ...voters]) node.withRaw((raw) => raw.forgetLeader())
    rival.withRaw((raw) => raw.campaign())
    this.#world.scheduler.after(4 * roundTripTime(this.#world.config), () => {
      this.#campaign(duel, round, tries - 1)
    })
  }

  /** Usually stalls the shared follower's disk, so that the next leader overwrites entries in flight. */
  #maybeStall({ rng, sharedFollower }: Duel): void {
    if (rng.below(6) > 0) sharedFollower.stall(rng.between(4, 24) * roundTripTime(this.#world.config))
  }

  #end(): void {
    this.#duel = null
    this.#targets.network.cut([])
  }

  /** Cuts all links except `extraLink` and those among `ids`. */
  #openOnly(ids: readonly NodeId[], extraLink?: readonly [from: NodeId, to: NodeId]): void {
    const all = directionsBetween(this.#targets.nodes.map(({ id }) => id))
    this.#targets.network.cut(
      all.filter(
        ([from, to]) =>
          !(ids.includes(from) && ids.includes(to)) && !(from === extraLink?.[0] && to === extraLink[1]),
      ),
    )
  }

  /** Schedules `run` after a percentage of the election timeout, unless the fault phase ends first. */
  #schedule(percent: number, run: () => unknown): void {
    const { scheduler, faults } = this.#world
    scheduler.after(Math.floor((electionTimeout(this.#world.config) * percent) / 100), () => {
      if (faults.isActive) run()
    })
  }
}

function currentRival({ rivals, roundsLeft }: Duel): SimNode {
  return rivals[roundsLeft % 2] as SimNode
}
