/** Hosts that die, lose their disks, leave, or are removed or revoked during the fault phase. */

import { readMetadata } from '../../../node/cluster/metadata.ts'
import type { Rng } from '../../env/rng.ts'
import { describe } from '../describe.ts'
import { injectRepeatedly } from '../nemesis.ts'
import type { World } from '../world.ts'
import type { HostComputer, HostDeployment, RunningHost } from './deployment.ts'
import type { Operator } from './operator.ts'
import { corruptHost } from './repair.ts'

const timeoutMs = 5_000

export class Departures {
  readonly #deployment: HostDeployment
  readonly #world: World
  readonly #operator: Operator
  /** The one host of a run that is removed, or that leaves while disks may be lost. */
  #departing: HostComputer | null = null
  /** The host whose name the operator has tried to revoke, until it has a new one. */
  #revoked: HostComputer | null = null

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
      leaveHost: (rng) => {
        if (this.#operator.minReplicas === 3) return depart((process) => this.leave(process, rng))(rng)
        for (const process of rng.subset(this.#deployment.running))
          world.spawn(this.#operator.attempt(this.leave(process, rng.fork('leave', process.number))))
      },
      wipeHost: (rng) =>
        this.#lose(rng, (computer) => {
          world.note(`the operator wipes the disk of host ${computer.number}`)
          wipe(computer)
          if (rng.below(2) === 0) return
          // An initial member that reaches nobody at first starts under its old id.
          const { network } = this.#deployment.wire
          network.isolate(computer.number, true)
          world.after(rng.between(1_000, 4_000), () => network.isolate(computer.number, false))
        }),
      corruptLog: (rng) => {
        world.spawn(rng.pick(this.#deployment.all).disk.checkCorruptedLog(rng.fork('copy')))
        this.#lose(rng, (computer) => corruptHost(this.#deployment, computer, rng))
      },
      revocation: (rng) => {
        if (this.#revoked === null)
          this.#lose(rng, (computer) => world.spawn(this.#revoke((this.#revoked = computer), rng)))
      },
    })
  }

  /** Completes a revocation, whose outcome may be unknown, and then lets the computer join under a new name. */
  async replaceRevoked(rng: Rng): Promise<void> {
    const { all, running, wire } = this.#deployment
    const computer = this.#revoked
    const isRefusedBy = (other: HostComputer): boolean =>
      other.running?.transport.revoked.includes(computer?.name ?? '') === true
    if (computer !== null && !all.some(isRefusedBy)) await this.#revoke(computer, rng)
    else if (computer !== null && all.every((other) => other === computer || isRefusedBy(other))) {
      this.#world.note(`host ${computer.number} gets an empty disk and a new name`)
      this.#world.cover('revoked host replaced')
      this.#revoked = null
      computer.name = `new-${computer.name}`
      wipe(computer)
    }
    if (this.#revoked !== null || this.#world.config.host.autopilot !== false) return
    // Without the autopilot, the replicas of a revoked host wait for the operator.
    for (const process of running.slice(0, 1))
      for (const { name, target } of process.host.groups()) {
        const hosts = target.map((one) => (wire.revoked.has(one) ? `new-${one}` : one))
        if (hosts.join() !== target.join())
          await this.#operator.attempt(
            process.call('setReplicas()', timeoutMs, () =>
              process.host.setReplicas(name, [...new Set(hosts)], { timeoutMs }),
            ),
          )
      }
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
    wipe(computer)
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
    // A sole initial member that is wiped would bootstrap another cluster.
    const candidates = this.#deployment.running.filter(
      ({ number }) => this.#world.config.voters > 1 || number > 1,
    )
    if (candidates.length === 0 || (this.#departing === null && !this.#keepsQuorum(this.#missing.length, 1)))
      return null
    this.#departing ??= rng.pick(candidates).computer
    return this.#departing.running
  }

  /** The computers that have lost their data or their name, and have not rejoined. */
  get #missing(): readonly HostComputer[] {
    const { all, lostIds } = this.#deployment
    return all.filter((computer) => {
      const metadata = metadataOf(computer)
      return computer.wasWiped && (!metadata?.cluster || lostIds.has(metadata.node))
    })
  }

  /** Returns whether the catalog has a quorum without `lost` hosts, also once `departing` voters have left it. */
  #keepsQuorum(lost: number, departing: number): boolean {
    const [history] = this.#deployment.catalogs
    const latest = [...(history?.configurations.values() ?? [])].at(-1)
    const sizes =
      latest === undefined
        ? [this.#world.config.voters]
        : [latest.voters.length, latest.votersOutgoing.length]
    // A wiped majority of the initial members would bootstrap another cluster.
    return (
      lost === 0 ||
      (2 * lost < this.#world.config.voters &&
        sizes.every((size) => size === 0 || 2 * lost < size - departing))
    )
  }

  /** Calls `destroy` for a random host, provided that the catalog and each group keep a quorum without it. */
  #lose(rng: Rng, destroy: (computer: HostComputer) => void): void {
    const { all, catalogs, lostIds } = this.#deployment
    const [history] = catalogs
    const computer = rng.pick(all)
    const missing = this.#missing
    const id = metadataOf(computer)?.node
    if (
      this.#operator.minReplicas < 3 ||
      history === undefined ||
      id === undefined ||
      missing.includes(computer)
    )
      return
    const stored = all.filter((one) => !missing.includes(one)).map(metadataOf)
    // An initial member's loss cannot be detected by a host that has never heard of its storage.
    if (new Set(stored.map((one) => describe(one?.cluster?.initialMembers))).size > 1 || !stored[0]?.cluster)
      return
    // A host that has not stored the replacement of a lost host still needs that one for its quorum.
    const confIndex = Math.max(0, ...history.configurations.keys())
    const isBehind = stored.some(
      (one) => (history.storages.get(one?.node ?? 0)?.hardState?.commit ?? 0) < confIndex,
    )
    if (
      (lostIds.size > 0 && isBehind) ||
      !this.#keepsQuorum(missing.length + 1, this.#departing === null ? 0 : 1)
    )
      return
    // A creation whose outcome is unknown may have any hosts.
    if (missing.length > 0 && [...this.#operator.names.values()].includes('unknown')) return
    for (const { replicas, target } of history.groups.values()) {
      if (replicas.filter(({ host }) => host.id === id || lostIds.has(host.id)).length > 1) return
      // Deleting a directory is safe only while the other members form a quorum (docs/guide/guarantees.md#assumptions). The
      // catalog drops a lost replica before its replacement has the data, so a second loss would leave one copy of three.
      const members = replicas.filter(({ state }) => state !== 'joining')
      if (Math.min(members.length, target.length) < 3 && members.some(({ host }) => host.id === id)) return
    }
    if (lostIds.size > 0) this.#world.cover('several hosts lost')
    lostIds.add(id)
    computer.wasWiped = true
    destroy(computer)
  }

  async #revoke({ name }: HostComputer, rng: Rng): Promise<void> {
    const process = rng.pick(this.#deployment.running.filter((other) => other.name !== name)) as
      | RunningHost
      | undefined
    if (process === undefined) return
    this.#world.note(`the operator asks host ${process.number} to revoke ${name}`)
    await this.#operator.attempt(
      process.call('revoke()', timeoutMs, () => process.host.revoke(name, { timeoutMs })),
    )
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

function metadataOf({ disk: { catalog } }: HostComputer): ReturnType<typeof readMetadata> {
  return catalog === undefined ? null : readMetadata(catalog, {})
}

function wipe(computer: HostComputer): void {
  computer.kill('crash')
  computer.disk.wipe()
  computer.wasWiped = true
}
