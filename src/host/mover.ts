/**
 * Makes the membership of each group that this host leads match the catalog, one step at a time (thesis §4.2).
 *
 * All progress is recorded in the catalog or in the group, so any later leader continues the move.
 */

import type { NodeId } from '../core/types.ts'
import { RefusedError, withoutFix } from '../node/api/errors.ts'
import { type Membership, type RequestContext, type Slot, Slots } from '../node/embedding.ts'
import type { CatalogClient } from './catalog-client.ts'
import type { Group, Replica } from './catalog.ts'
import type { Multiplexer } from './multiplexer.ts'
import type { Replicas, RunningReplica } from './replicas.ts'

/** A step that takes this many election timeouts is repeated later. A snapshot transfer continues. */
const stepTimeouts = 10

interface Step {
  /** The record that the step is based on, once it has read the catalog. */
  group: Group | undefined
  readonly controller: AbortController
  readonly slot: Slot
}

export class Mover {
  readonly #client: CatalogClient
  readonly #replicas: Replicas
  readonly #multiplexer: Multiplexer
  readonly #slots: Slots
  readonly #steps = new Map<string, Step>()
  /** The moves whose latest step has failed, with the time of the next attempt. */
  readonly #retryAt = new Map<string, number>()
  /** The time of the next tick that visits all moves. */
  #dueAt = -Infinity

  constructor(client: CatalogClient, replicas: Replicas, multiplexer: Multiplexer) {
    const { clock, electionTimeoutMs } = client.member.config
    this.#client = client
    this.#replicas = replicas
    this.#multiplexer = multiplexer
    this.#slots = new Slots({
      clock,
      limit: replicas.limits.maxConcurrentMoveSteps,
      stallMs: electionTimeoutMs,
    })
  }

  /** Cancels the steps that the catalog has made obsolete, and queues new ones. */
  tick(): void {
    const { catalog, member } = this.#client
    const { clock, heartbeatIntervalMs } = member.config
    const now = clock.now()
    // Thousands of steps may be waiting for a slot.
    if (now < this.#dueAt && !this.#slots.isAvailable) return
    this.#dueAt = now + heartbeatIntervalMs
    for (const [name, { group, controller }] of this.#steps)
      if (group !== undefined && group !== catalog.groups.get(name)) controller.abort()
    for (const name of this.#retryAt.keys()) if (!catalog.moving.has(name)) this.#retryAt.delete(name)
    for (const name of catalog.moving) {
      if (this.#steps.has(name) || now < (this.#retryAt.get(name) ?? now)) continue
      const running = this.#replicas.all.get(name)?.running ?? null
      if (running === null || running.view.leader !== running.node.id) continue
      const group = catalog.groups.get(name) as Group
      if (this.#canAdvance(group, running)) void this.#run(group, running)
    }
  }

  /** Returns whether the next step of a move is waiting for a slot. */
  isQueued(name: string): boolean {
    return this.#steps.get(name)?.slot.isGranted === false
  }

  /** Returns the replica that most likely keeps the target from taking over, or `undefined` if it has taken over. */
  awaitedReplica(group: Group, { config, view }: RunningReplica): Replica | undefined {
    const joining = inState(group, 'joining')
    if (joining.length === 0 && inState(group, 'active').length === group.target.length) return undefined
    const isSilent = ({ id }: Replica): boolean => id !== config.id && !view.isActive(id)
    const [pending] = pendingReplicas(group, view.applied.membership)
    const target = targetReplicas(group)
    return pending ?? joining.find(isSilent) ?? target.find(isSilent) ?? target.at(-1)
  }

  /** A group that waits for an unreachable host stays quiesced, and takes no turn from the others. */
  #canAdvance(group: Group, { view }: RunningReplica): boolean {
    if (this.#removable(group).length > 0) return true
    if (pendingReplicas(group, view.applied.membership).some(this.#isReachable)) return true
    return areEnough(group, targetReplicas(group).filter(this.#isReachable))
  }

  /**
   * Returns the leaving replicas that may be removed now, which is normally all of them.
   *
   * The replicas that were to remain may have been lost since the others began to leave. The leaving ones then have the state
   * and the quorum, so they stay until the replacements have joined. A replica only makes room for one on the same host.
   */
  #removable(group: Group): readonly Replica[] {
    const [active, joining, leaving] = [
      inState(group, 'active'),
      inState(group, 'joining'),
      inState(group, 'leaving'),
    ]
    if (joining.length === 0 || 2 * active.filter(this.#isReachable).length > active.length) return leaving
    return leaving.filter(({ host }) => joining.some((other) => other.host.name === host.name))
  }

  readonly #isReachable = ({ host }: Replica): boolean => this.#multiplexer.isReachable(host.name)

  async #run({ name, replicas }: Group, replica: RunningReplica): Promise<void> {
    const { catalog, member } = this.#client
    const { config, tasks, view, node } = replica
    const { clock, electionTimeoutMs, heartbeatIntervalMs } = config
    // A host may be unable to take some groups only, so the retries of those do not delay its other moves.
    const destination = replicas.find(({ state }) => state === 'joining')?.host.name
    const slot = this.#slots.request(`${destination} ${this.#retryAt.delete(name)}`)
    const controller = new AbortController()
    const step: Step = { group: undefined, controller, slot }
    // A term change cancels the step. Another leader may have acted on a newer record in between, and if this replica is
    // elected again, the old step could add a replica that the catalog has already dropped.
    const abort = (): void => controller.abort()
    node.on('termChanged', abort)
    this.#steps.set(name, step)
    await slot.granted
    const startedAt = clock.now()
    const context = tasks.context(stepTimeouts * electionTimeoutMs, controller.signal)
    try {
      if (controller.signal.aborted || view.leader !== node.id) return
      await member.reads.barrier('linearizable', context)
      const group = catalog.groups.get(name)
      if (group?.replicas.some(({ id }) => id === node.id) !== true || !catalog.moving.has(name)) return
      step.group = group
      const leaving = this.#removable(group).map(({ id }) => id)
      if (leaving.length > 0) await this.#removeLeaving(group, leaving, replica, context)
      else await this.#addJoining(group, replica, context)
    } catch (error) {
      if (controller.signal.aborted) return
      const pauseMs = Math.min(clock.now() - startedAt, electionTimeoutMs)
      this.#retryAt.set(name, clock.now() + Math.max(heartbeatIntervalMs, pauseMs))
      if (view.leader === node.id)
        config.log('warn', `a move is not complete; retrying: ${withoutFix(error)}`)
    } finally {
      node.off('termChanged', abort)
      this.#steps.delete(name)
      slot.release()
    }
  }

  async #addJoining(group: Group, leader: RunningReplica, context: RequestContext): Promise<void> {
    const { config, view, admin } = leader
    for (const { id, host } of pendingReplicas(group, view.applied.membership))
      if (this.#multiplexer.isReachable(host.name))
        await admin.changeAsLeader({ add: id, name: host.name }, null, context)
    if (pendingReplicas(group, view.applied.membership).length > 0) return
    // The old replicas stop serving once this step is recorded. A replica that an earlier step promoted may have failed since,
    // or the target may consist of replicas that are down.
    const { index } = view.applied
    const confirmed: Replica[] = []
    const confirm = async (replica: Replica): Promise<void> => {
      if (replica.id !== config.id) await leader.awaitApplied(replica.id, index, 3 * config.electionTimeoutMs)
      confirmed.push(replica)
      if (!areEnough(group, confirmed)) throw new Error('too few replicas have confirmed')
    }
    await Promise.any(targetReplicas(group).map(confirm)).catch(() => {
      throw new RefusedError(
        'learner-behind',
        'The replicas of the target have not confirmed that they have the state',
      )
    })
    await this.#client.propose(
      { type: 'joined', group: group.name, id: group.id, version: group.version },
      context,
    )
  }

  async #removeLeaving(
    group: Group,
    leaving: NodeId[],
    leader: RunningReplica,
    context: RequestContext,
  ): Promise<void> {
    const { config, view, reads, admin } = leader
    const { id: self, electionTimeoutMs } = config
    // A leader that removes itself leaves the group without one for an election timeout (thesis §4.2.2).
    if (leaving.includes(self)) {
      const staying = group.replicas.map(({ id }) => id).filter((id) => !leaving.includes(id))
      const successor = await leader.findTransferee(staying)
      if (successor !== null) return void (await admin.transferAsLeader(successor, context))
      // A draining host refuses a transfer, but still takes part in an election.
      if (!staying.every((id) => view.isActive(id)))
        throw new RefusedError('transferee-not-ready', 'No remaining replica can take over as leader')
    }
    // A replica cannot release its locks once it has been removed.
    const active = leaving.filter((id) => id === self || view.isActive(id))
    await Promise.allSettled(active.map((id) => leader.prepareToStop(id, electionTimeoutMs)))
    // An earlier step may have timed out after appending a change that adds one of these replicas.
    await reads.barrier(view.status().lastIndex, context)
    // Removing an active voter before an inactive one may leave no quorum.
    const rank = (id: NodeId): number => (id === self ? 2 : Number(view.isActive(id)))
    leaving.sort((a, b) => rank(a) - rank(b))
    for (const id of leaving) await admin.changeAsLeader({ remove: id }, null, context)
    await this.#client.propose({ type: 'left', group: group.name, replicas: leaving }, context)
  }
}

function inState({ replicas }: Group, state: Replica['state']): readonly Replica[] {
  return replicas.filter((replica) => replica.state === state)
}

/** Returns the joining replicas that are not voters yet. */
function pendingReplicas(group: Group, { confState }: Membership): readonly Replica[] {
  return inState(group, 'joining').filter(({ id }) => !confState.voters.includes(id))
}

function targetReplicas({ replicas, target }: Group): readonly Replica[] {
  return replicas.filter(({ host, state }) => state !== 'leaving' && target.includes(host.name))
}

/** Returns whether `working` includes all joining replicas, and is a majority of the target. */
function areEnough(group: Group, working: readonly Replica[]): boolean {
  return (
    2 * working.length > group.target.length &&
    inState(group, 'joining').every((one) => working.includes(one))
  )
}
