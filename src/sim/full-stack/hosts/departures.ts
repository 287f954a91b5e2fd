/** Hosts that die, leave or are removed during the fault phase. */

import type { Rng } from '../../env/rng.ts'
import { injectRepeatedly } from '../nemesis.ts'
import type { World } from '../world.ts'
import type { HostComputer, HostDeployment, RunningHost } from './deployment.ts'
import type { Operator } from './operator.ts'

const timeoutMs = 5_000

export class Departures {
  readonly #deployment: HostDeployment
  readonly #world: World
  readonly #operator: Operator
  /** The one host of a run that leaves or is removed. The catalog then still keeps its quorum when a disk is wiped. */
  #departing: HostComputer | null = null

  constructor(deployment: HostDeployment, operator: Operator) {
    this.#deployment = deployment
    this.#world = deployment.world
    this.#operator = operator
  }

  start(): void {
    const world = this.#world
    const depart = (action: (process: RunningHost, rng: Rng) => Promise<unknown>) => (rng: Rng) => {
      const process = this.#pickDeparting(rng)
      if (process !== null) world.spawn(this.#operator.attempt(action(process, rng)))
    }
    injectRepeatedly(world, {
      deadHost: (rng) => this.#turnOff(rng.pick(this.#deployment.all), rng.exponential(4_000)),
      removeHost: depart((process, rng) => this.#remove(process, rng)),
      leaveHost: depart((process, rng) => this.leave(process, rng)),
    })
  }

  /** Lets a host that the others have removed join again with an empty disk. */
  replaceRemoved(): void {
    const { all } = this.#deployment
    const computer = this.#departing
    const isUnlisted = ({ running }: HostComputer): boolean =>
      running?.host.hosts().some(({ name }) => name === computer?.name) === false
    if (computer?.running?.host.health() !== 'removed') return
    if (!all.every((other) => other === computer || isUnlisted(other))) return
    this.#world.note(`the operator wipes the disk of the removed host ${computer.number}`)
    this.#departing = null
    computer.kill('crash')
    computer.disk.wipe()
    computer.wasWiped = true
  }

  /** Turns on all dead hosts. */
  end(): void {
    for (const computer of this.#deployment.all) this.#turnOn(computer)
  }

  #turnOff(computer: HostComputer, ms: number): void {
    if (computer.isDead || computer.running === null) return
    this.#world.note(`host ${computer.number} is dead for ${ms} ms`)
    computer.isDead = true
    computer.kill('powerLoss')
    this.#world.after(ms, () => this.#world.faults.isActive && this.#turnOn(computer))
  }

  #turnOn(computer: HostComputer): void {
    computer.isDead = false
    computer.start()
  }

  #pickDeparting(rng: Rng): RunningHost | null {
    const { voters, faults } = this.#world.config
    // A sole initial member that is wiped would bootstrap another cluster.
    const candidates = this.#deployment.running.filter(({ number }) => voters > 1 || number > 1)
    if (candidates.length === 0 || (faults.wipeHost > 0 && voters === 3)) return null
    this.#departing ??= rng.pick(candidates).computer
    return this.#departing.running
  }

  async #remove({ name }: RunningHost, rng: Rng): Promise<void> {
    const process = rng.pick(this.#deployment.running)
    const { host } = process
    this.#world.note(
      `the operator asks host ${process.number} to move all replicas away from ${name} and remove it`,
    )
    const moves = host.groups().flatMap(({ name: group, target }) => {
      const to = host.hosts().find((other) => !target.includes(other.name))?.name
      if (to === undefined || !target.includes(name)) return []
      return process.call('moveReplica()', timeoutMs, () =>
        host.moveReplica(group, { from: name, to, timeoutMs }),
      )
    })
    await Promise.all(moves.map((move) => this.#operator.attempt(move)))
    this.#world.spawn(this.race(name, rng))
    await process.call('removeHost()', timeoutMs, () => host.removeHost(name, { timeoutMs }))
    this.#world.cover('host removed during faults')
  }

  async leave(process: RunningHost, rng: Rng): Promise<void> {
    const { host, name } = process
    this.#world.note(`the operator asks host ${process.number} to leave`)
    const hadReplicas = host.replicas().length > 0
    this.#world.spawn(this.race(name, rng))
    // The timeout does not cover the stop, which waits for the disk.
    await process.call('leave()', 60_000, () => host.leave({ timeoutMs }))
    if (hadReplicas) this.#world.cover('host left')
    await process.stop(false)
  }

  /** Places a replica on a host at about the time at which its removal reaches the log. */
  async race(name: string, rng: Rng): Promise<void> {
    const { minDelayMs, meanDelayMs, syncMs } = this.#world.config
    await this.#world.sleep(rng.between(0, 6 * (minDelayMs + meanDelayMs + syncMs)))
    const process = rng.pick(this.#deployment.running.filter((other) => other.name !== name)) as
      | RunningHost
      | undefined
    const group = process && rng.pick(process.host.groups())
    if (process === undefined || group === undefined || group.target.includes(name)) return
    this.#world.note(`the operator asks host ${process.number} to add a replica of ${group.name} on ${name}`)
    const place = (): Promise<unknown> =>
      process.host.setReplicas(group.name, [...group.target, name], { timeoutMs }).catch((error: unknown) => {
        if (/has just been removed/.test(String(error)))
          this.#world.cover('placement ordered after a removal')
        throw error
      })
    await this.#operator.attempt(process.call('setReplicas()', timeoutMs, place))
  }
}
