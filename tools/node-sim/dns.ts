/** One DNS name for all computers, through which they bootstrap by `expectedSize`. Its answers change, and differ between them. */

import type { Rng } from '../sim-common/env/rng.ts'
import type { World } from './world.ts'

interface Computer {
  readonly number: number
  readonly address: string
}

export const dnsName = 'cluster:7000'

export class Dns {
  readonly #world: World
  readonly #all: readonly Computer[]
  readonly #hasCluster: () => boolean
  readonly #rng: Rng
  /** The answers that differ from the correct one, by the number of the computer that asks. */
  readonly #answers = new Map<number, readonly Computer[]>()
  /** The first this many computers have `expectedSize`. Any two sets of at least that size overlap, so only one may become a cluster. */
  readonly candidates: number
  /** The number of computers in the correct answer, until there is a cluster. */
  readonly #listed: number

  constructor(world: World, all: readonly Computer[], hasCluster: () => boolean) {
    const { voters } = world.config
    this.#world = world
    this.#all = all
    this.#hasCluster = hasCluster
    this.#rng = world.rng.fork('dns')
    this.candidates = world.faults.rate('dnsChange') === 0 ? 0 : voters + Math.min(voters - 1, 2)
    this.#listed = this.#rng.pick([voters, Math.max(voters, this.candidates)])
  }

  /** Returns the options of a computer, or `null` if it does not use DNS. */
  placement(number: number): { readonly join: readonly string[]; readonly expectedSize: number } | null {
    return number <= this.candidates ? { join: [dnsName], expectedSize: this.#world.config.voters } : null
  }

  resolve(from: number): readonly string[] {
    const { faults, time } = this.#world
    if (faults.shouldInject('dnsChange', this.#rng, from)) this.#change(from)
    // Candidates that have voted and moved find each other only if DNS lists them for a while.
    const listsAll = this.#hasCluster() || (!faults.isActive && time.now % 8_000 >= 6_000)
    const correct = listsAll ? this.#all : this.#all.slice(0, this.#listed)
    const addresses = ((faults.isActive && this.#answers.get(from)) || correct).map(({ address }) => address)
    // The first node has two addresses.
    return [...addresses, ...addresses.slice(0, 1)]
  }

  /** Makes some computers see only each other. Usually they are as many as expected. */
  #change(from: number): void {
    const rng = this.#rng
    const listed = this.#all.slice(0, this.candidates)
    const size = this.#world.config.voters + rng.pick([0, 0, 0, 1, 2, -1])
    // Two clusters are most likely if the computer that asks moves to a set without its previous peers.
    const previous = this.#answers.get(from) ?? listed.slice(0, this.#world.config.voters)
    while (listed.length > size) {
      const peers = listed.filter((computer) => computer.number !== from && previous.includes(computer))
      listed.splice(listed.indexOf(rng.pick(peers.length > 0 && rng.below(8) > 0 ? peers : listed)), 1)
    }
    for (const { number } of listed) this.#answers.set(number, listed)
    this.#world.note(
      `DNS now gives nodes [${listed.map(({ number }) => number).join()}] only their own addresses`,
    )
    if (!this.#hasCluster()) this.#world.cover('DNS changed before the bootstrap')
  }
}
