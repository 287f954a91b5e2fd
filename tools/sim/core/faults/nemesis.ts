import { emptyConfState } from '../../../../src/core/conf-state.ts'
import type { PeerMessage } from '../../../../src/core/messages.ts'
import type { NodeId } from '../../../../src/core/types.ts'
import { partition, partitionStyles } from '../../common/env/partitions.ts'
import type { Rng } from '../../common/env/rng.ts'
import { electionTimeout, roundTripTime } from '../config.ts'
import type { RequiredCoveragePoint } from '../coverage.ts'
import type { SimNode } from '../env/node.ts'
import type { World } from '../world.ts'
import { AppendAba } from './append-aba.ts'
import type { FaultKind } from './faults.ts'
import { LeaderChurn } from './leader-churn.ts'
import { Operator } from './operator.ts'
import type { FaultTargets } from './targets.ts'

const filterableTypes: readonly PeerMessage['type'][] = [
  'MsgApp',
  'MsgAppResp',
  'MsgHeartbeat',
  'MsgHeartbeatResp',
  'MsgVote',
  'MsgVoteResp',
  'MsgPreVoteResp',
  'MsgSnap',
  'MsgTimeoutNow',
  'MsgReadIndexResp',
]

/** Injects crashes, pauses, partitions and protocol stress. Each kind has its own random schedule. */
export class Nemesis {
  readonly #world: World
  readonly #targets: FaultTargets
  readonly #rng: Rng
  readonly #electionRng: Rng
  readonly #confChangeRng: Rng
  readonly #operator: Operator
  readonly #leaderChurn: LeaderChurn
  readonly #appendAba: AppendAba

  constructor(world: World, targets: FaultTargets) {
    this.#world = world
    this.#targets = targets
    this.#rng = world.rng.fork('nemesis')
    this.#electionRng = this.#rng.fork('elections')
    this.#confChangeRng = this.#rng.fork('changes')
    this.#operator = new Operator(world, targets)
    this.#leaderChurn = new LeaderChurn(world, targets)
    this.#appendAba = new AppendAba(world, targets)
  }

  start(): void {
    this.#repeat('crash', (rng) => this.#crash(rng))
    this.#repeat('pause', (rng) => this.#pause(rng))
    this.#repeat('partition', (rng) => this.#partition(rng))
    this.#repeat('flap', (rng) => this.#flap(rng, this.#pickNode(rng).id, rng.between(2, 8)))
    this.#repeat('filter', (rng) => this.#filter(rng))
    this.#repeat('clog', (rng) =>
      this.#targets.network.clog(this.#pickNodeId(rng), this.#pickNodeId(rng), rng.exponential(1_000_000)),
    )
    this.#repeat('reset', (rng) => this.#targets.network.reset(this.#pickNodeId(rng), this.#pickNodeId(rng)))
    this.#repeat('churn', (rng) => this.#operator.act(rng))
    this.#repeat('transfer', (rng) => this.#transfer(rng))
    this.#repeat('campaign', (rng) => this.#campaign(rng))
    this.#repeat(
      'duelingLeaders',
      (rng) => (rng.below(2) === 0 ? this.#appendAba.begin(rng) : this.#leaderChurn.duelingLeaders(rng)),
      'rivalry',
    )
    this.#repeat('stall', (rng) =>
      this.#pickNode(rng).stall(rng.exponential(electionTimeout(this.#world.config))),
    )
    this.#repeat('overload', (rng) => this.#targets.clients.flood(rng.between(20, 100), 'append', rng))
    this.#repeat('readFlood', (rng) => this.#targets.clients.flood(rng.between(20, 100), 'read', rng))
    for (const node of this.#targets.nodes)
      if (this.#world.faults.rate('slowNode') > 0 && this.#rng.below(3) === 0)
        node.slowdown = this.#world.faults.rate('slowNode')
  }

  /** Possibly fails a leader that has just been elected. */
  elected(id: NodeId): void {
    this.#leaderChurn.elected(id)
    const rng = this.#electionRng
    if (!this.#world.faults.shouldInject('failNewLeader', rng, id)) return
    const shouldIsolate = rng.below(3) === 0
    this.#failNode(
      'failNewLeader',
      rng,
      id,
      shouldIsolate,
      shouldIsolate ? 'new leader isolated' : 'new leader crashes',
    )
  }

  /** Possibly fails the first node to apply a configuration, before the others learn of the commit. */
  configured(id: NodeId): void {
    const rng = this.#confChangeRng
    if (!this.#world.faults.shouldInject('failOnConfChange', rng, id)) return
    this.#failNode(
      'failOnConfChange',
      rng,
      id,
      rng.below(2) === 0,
      'first node with a new configuration fails',
    )
  }

  /** Crashes or isolates a node after about one round trip. */
  #failNode(
    kind: FaultKind,
    rng: Rng,
    id: NodeId,
    shouldIsolate: boolean,
    point: RequiredCoveragePoint,
  ): void {
    const { faults, scheduler, config } = this.#world
    scheduler.after(rng.exponential(roundTripTime(config)), () => {
      const node = this.#targets.nodes[id - 1]
      if (faults.rate(kind) === 0 || node?.isUp !== true) return
      this.#world.cover(point)
      if (shouldIsolate) this.#flap(rng.fork('cut', rng.drawn), id, 2)
      else {
        node.crash()
        this.#world.scheduleRestart(id)
      }
    })
  }

  /** Calls `inject` at random intervals during the fault phase. `rngLabel` is passed to `Rng.fork`. */
  #repeat(kind: FaultKind, inject: (rng: Rng) => unknown, rngLabel: string = kind): void {
    this.#world.faults.repeat(kind, this.#world.scheduler, this.#rng.fork(rngLabel), inject)
  }

  #crash(rng: Rng): void {
    const { nodes } = this.#targets
    const choice = rng.below(10)
    const targets = choice === 0 ? nodes : choice < 3 ? rng.subset(nodes) : [this.#pickNode(rng)]
    if (targets.length > 1) this.#world.cover('several nodes crash at once')
    for (const node of targets) {
      if (!node.isUp) continue
      node.crash()
      this.#world.scheduleRestart(node.id)
    }
  }

  /** Pauses a node and queues reads on it, which it handles with stale state when it resumes. */
  #pause(rng: Rng): void {
    const node = this.#pickNode(rng)
    const micros = rng.exponential(3 * electionTimeout(this.#world.config))
    node.pause(micros, rng.below(2) === 0)
    this.#world.scheduler.after(Math.floor((micros * rng.between(50, 99)) / 100), () => {
      if (this.#world.faults.isActive && node.isPaused)
        this.#targets.clients.flood(2, 'read', rng.fork('read'), node.id)
    })
  }

  #partition(rng: Rng): void {
    const { network, nodes } = this.#targets
    const ids = nodes.map(({ id }) => id)
    const leader = this.#targets.leader()?.id ?? rng.pick(ids)
    const style = rng.pick(partitionStyles)
    this.#world.cover(`partition: ${style}`)
    network.cut(partition(style, ids, leader, rng))
    const { votersOutgoing } = this.#targets.leader()?.raw?.status().confState ?? emptyConfState
    if (votersOutgoing.length > 0) this.#world.cover('partition of a joint configuration')
    this.#world.scheduler.after(rng.exponential(4 * electionTimeout(this.#world.config)), () => {
      network.cut([])
    })
  }

  #flap(rng: Rng, id: NodeId, times: number): void {
    // The recovery phase controls the network after the fault phase.
    if (!this.#world.faults.isActive) return
    this.#targets.network.isolate(id, times % 2 === 0 && times > 0)
    if (times > 0)
      this.#world.scheduler.after(rng.exponential(electionTimeout(this.#world.config)), () => {
        this.#flap(rng, id, times - 1)
      })
  }

  #filter(rng: Rng): void {
    const { network } = this.#targets
    network.filter(rng.pick(filterableTypes))
    this.#world.scheduler.after(rng.exponential(2 * electionTimeout(this.#world.config)), () => {
      network.filter(null)
    })
  }

  #transfer(rng: Rng): void {
    const target = this.#pickNodeId(rng)
    const node = rng.below(3) === 0 ? this.#pickNode(rng) : this.#targets.leader()
    node?.withRaw((raw) => {
      const result = raw.transferLeadership(target)
      if (result.refused === 'not-a-voter' && raw.status().confState.voters.includes(target))
        this.#world.violated(
          'ConfChangeCompletion',
          `node ${node.id} rejected a leadership transfer to voter ${target} as 'not-a-voter'`,
        )
      this.#world.cover(
        result.refused === undefined ? 'transfer requested' : `transfer refused: ${result.refused}`,
      )
    })
  }

  #campaign(rng: Rng): void {
    if (rng.below(3) === 0) return this.#leaderChurn.forceElection(rng)
    const node = this.#pickNode(rng)
    node.withRaw((raw) => {
      if (rng.below(3) === 0) raw.forgetLeader()
      else raw.campaign()
    })
  }

  #pickNode(rng: Rng): SimNode {
    return rng.below(3) === 0
      ? (this.#targets.leader() ?? rng.pick(this.#targets.nodes))
      : rng.pick(this.#targets.nodes)
  }

  #pickNodeId(rng: Rng): NodeId {
    return rng.pick(this.#targets.nodes).id
  }
}
