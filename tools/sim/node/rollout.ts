/** Upgrades the computers from the previous release of the application one by one, and rolls them back at random. */

import { memberIds } from '../../../src/core/conf-state.ts'
import type { Entry, NodeId } from '../../../src/core/types.ts'
import { RefusedError } from '../../../src/node/api/errors.ts'
import type { StateObserver } from '../../../src/node/api/internals.ts'
import { decodeEnvelopes } from '../../../src/node/state/envelope.ts'
import type { SystemState } from '../../../src/node/state/system-state.ts'
import { type Application, codec, type Machine } from './application.ts'
import type { Clients } from './clients.ts'
import type { Computer } from './computer.ts'
import { Database } from './database.ts'
import { injectRepeatedly } from './nemesis.ts'
import type { World } from './world.ts'

/** Situations that a large batch of runs must reach. */
export const rolloutCoverage: readonly string[] = [
  'command refused before its version',
  'fatal: VersionError ERR_APP_VERSION',
  'rolled back before activation',
  'snapshot of another release restored',
  'version activated during faults',
]

/** The time at which a computer was first upgraded, and the time at which it was rolled back, if it has been since. */
interface Period {
  readonly from: number
  to: number
}

export class Rollout {
  readonly #world: World
  readonly #next: Application
  /** `null` if the run has no upgrade, or once it is finished. */
  #previous: Application | null = null
  readonly #periods = new Map<number, Period>()
  /** The computers that have run each node id. */
  readonly #computers = new Map<NodeId, Set<number>>()
  /** The activating entries that have been checked, by position. */
  readonly #activations = new Set<string>()
  readonly #samples = new Map<Application, Machine>()

  constructor(world: World, next: Application) {
    this.#world = world
    this.#next = next
    if (world.config.faults.upgrade === 0) return
    const previous: Application = {
      ...next,
      stateMachine: next.previous,
      assertKnown: (bytes) => {
        const required = this.#sample(next).commandVersion?.(codec.decode(bytes)) ?? 1
        if (required > this.versionOf(previous))
          throw new RefusedError('version-not-active', 'The previous release does not have the command')
      },
    }
    this.#previous = previous
  }

  /** Returns the release that a computer runs at its next start. */
  releaseOf(computer: number): Application {
    return this.#periods.get(computer)?.to === Infinity ? this.#next : (this.#previous ?? this.#next)
  }

  versionOf(release: Application = this.#next): number {
    return this.#sample(release).version ?? 1
  }

  /** Starts the upgrade, at a pace that usually completes it before the faults end. Clients call after each step. */
  start(all: readonly Computer[], clients: Clients): void {
    const world = this.#world
    if (this.#previous === null) return
    const rng = world.rng.fork('rollout')
    const meanMs = world.config.faultPhaseMs / world.config.faults.upgrade / world.config.voters
    const step = (): void => {
      if (!world.faults.isActive) return
      const old = all.filter(({ number }) => this.releaseOf(number) !== this.#next)
      if (old.length > 0) {
        const computer = rng.pick(old)
        this.upgrade(computer.number)
        if (computer.process?.node && rng.below(2) === 0) world.spawn(computer.process.stop(true))
        else computer.kill('crash')
        world.after(700, () => world.faults.isActive && clients.burst(8, rng.fork('burst', rng.next())))
      }
      world.after(1 + rng.exponential(meanMs), step)
    }
    world.after(rng.exponential(meanMs), step)
    injectRepeatedly(world, {
      rollback: (random) => {
        const computer = random.pick(all)
        const period = this.#periods.get(computer.number)
        if (period?.to !== Infinity) return
        world.note(`node ${computer.number} is rolled back`)
        if (this.#activations.size === 0) world.cover('rolled back before activation')
        period.to = world.time.now
        computer.kill('crash')
      },
    })
  }

  /** Restarts the computers that still run the previous release. */
  finish(all: readonly Computer[]): void {
    if (this.#previous === null) return
    for (const computer of all) {
      this.upgrade(computer.number)
      if (computer.process !== null && computer.process.release !== this.#next) computer.kill('crash')
    }
    this.#previous = null
  }

  identified(computer: number, id: NodeId): void {
    this.#computers.set(id, (this.#computers.get(id) ?? new Set<number>()).add(computer))
  }

  /** Adds the checks of activations to the observer of a node that is starting. */
  observe(observer: StateObserver<SystemState>): StateObserver<SystemState> {
    let version = 1
    return {
      executed: (envelope, state) => observer.executed(envelope, state),
      loaded(state) {
        version = state.version
        observer.loaded(state)
      },
      applied: (entry, state) => {
        if (state.version > version && this.#previous !== null) this.#checkActivation(entry, state)
        version = state.version
        observer.applied(entry, state)
      },
    }
  }

  /** A rollback may lose the race with an activation, but only once all members have been upgraded. */
  #checkActivation(entry: Entry, { membership, version }: SystemState): void {
    const position = `${entry.index}/${entry.term}`
    if (entry.type !== 'EntryNormal' || this.#activations.has(position)) return
    this.#activations.add(position)
    const [{ operation }] = decodeEnvelopes(entry.data as Uint8Array)
    // The first version of a cluster is agreed among its initial members.
    if (operation.type !== 'activateVersion' || operation.confIndex === null) return
    this.#world.cover('version activated during faults')
    const members = memberIds(membership.confState).map((id) => {
      const periods = [...(this.#computers.get(id) ?? [])].flatMap((one) => this.#periods.get(one) ?? [])
      const to = Math.max(...periods.map((period) => period.to))
      return { id, from: Math.min(...periods.map(({ from }) => from)), to }
    })
    const completedAt = Math.max(...members.map(({ from }) => from))
    const old = members.find(({ to }) => to < completedAt)
    if (old !== undefined)
      this.#world.violated(
        'Versions',
        `version ${version} was activated at index ${entry.index}, although the member with id ${old.id} had the previous release since before the last member was upgraded`,
      )
  }

  upgrade(computer: number): void {
    const period = this.#periods.get(computer)
    if (period?.to === Infinity) return
    this.#world.note(`node ${computer} is upgraded`)
    this.#periods.set(computer, { from: period?.from ?? this.#world.time.now, to: Infinity })
  }

  /** Returns a state machine that serves only to ask for its versions. */
  #sample(release: Application): Machine {
    let machine = this.#samples.get(release)
    if (machine !== undefined) return machine
    machine = release.stateMachine(new Database().open())
    this.#samples.set(release, machine)
    return machine
  }
}
