import { setTimeout as sleep } from 'node:timers/promises'
import type { ProxyState } from '../../../../../tools/support/tcp-proxy.ts'
import type { Kv } from './kv.ts'
import { allLinks, type Link, type SetLinks } from './proxy.ts'

interface Fault {
  readonly name: string
  readonly heal: () => void
}

const maxConcurrentFaults = 2
const wipeProbability = 0.08
/** A wipe excludes other faults until the node has recovered, so wipes get a limited share of the run. */
const maxWipeTimeRatio = 0.2

/**
 * Injects a random fault about once per second, and heals each one after 0.3 to 3 seconds. Occasionally wipes
 * a node.
 */
export class Nemesis {
  /** Number of injected faults by name. */
  readonly counts: Record<string, number> = {}
  readonly #cluster: Kv
  readonly #setLinks: SetLinks
  readonly #random: () => number
  readonly #active = new Set<Fault>()

  constructor(cluster: Kv, setLinks: SetLinks, random: () => number) {
    this.#cluster = cluster
    this.#setLinks = setLinks
    this.#random = random
  }

  get total(): number {
    return Object.values(this.counts).reduce((sum, count) => sum + count, 0)
  }

  /** Injects faults until `isDone` returns true, then heals all of them. */
  async run(isDone: () => boolean): Promise<void> {
    let nextWipeAt = 0
    while (!isDone()) {
      const now = performance.now()
      if (this.#random() < wipeProbability && now >= nextWipeAt) {
        await this.#wipe()
        nextWipeAt = now + (performance.now() - now) / maxWipeTimeRatio
      } else if (this.#active.size < maxConcurrentFaults) {
        const fault = this.#inject(await this.#pickTarget())
        this.#count(fault.name)
        this.#active.add(fault)
        setTimeout(() => this.#heal(fault), 300 + this.#random() * 2700).unref()
      }
      await sleep(400 + this.#random() * 1200)
    }
    for (const fault of this.#active) this.#heal(fault)
  }

  /**
   * Deletes a node's data and waits until it has recovered. No other fault is active meanwhile, because a
   * node that cannot reach its cluster exits.
   */
  async #wipe(): Promise<void> {
    const cluster = this.#cluster
    for (const fault of this.#active) this.#heal(fault)
    try {
      await cluster.waitUntilReady()
      const target = await this.#pickTarget()
      await cluster.wipe(target)
      this.#count('wipe and rejoin')
      cluster.nodes.start(target)
      await cluster.waitUntilReady()
    } catch (error) {
      // After Ctrl-C or an unexpected exit, the run ends with a report.
      if (!cluster.signal.aborted) throw error
    }
  }

  #count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1
  }

  #inject(target: number): Fault {
    const cluster = this.#cluster
    const links = allLinks(cluster.ids)
    switch (this.#pick(['kill', 'pause', 'partition', 'one-way', 'delay'] as const)) {
      case 'kill':
        void cluster.nodes.kill(target)
        return { name: 'kill -9', heal: () => cluster.nodes.start(target) }
      case 'pause':
        cluster.nodes.get(target)?.pause()
        return { name: 'pause', heal: () => cluster.nodes.get(target)?.resume() }
      case 'partition': {
        const side = new Set([target])
        if (this.#random() < 0.5) side.add(this.#pick(cluster.ids.filter((id) => id !== target)))
        const crossing = links.filter(({ from, to }) => side.has(from) !== side.has(to))
        const mode = this.#pick(['reset', 'stalled'] as const)
        return this.#injectLinkFault(`partition (connections ${mode})`, crossing, { mode })
      }
      case 'one-way': {
        const direction = this.#pick(['to', 'from'] as const)
        const affected = links.filter((link) => link[direction] === target)
        return this.#injectLinkFault('one-way partition', affected, { mode: 'stalled' })
      }
      case 'delay': {
        // Keep round trips below the election timeout. Longer delays act as a partition (§5.6).
        const affected = links.filter(() => this.#random() < 0.5)
        return this.#injectLinkFault('delay', affected, { mode: 'open', delayMs: 5 + this.#random() * 35 })
      }
    }
  }

  #injectLinkFault(name: string, links: readonly Link[], state: ProxyState): Fault {
    this.#setLinks(links, state)
    return { name, heal: () => this.#setLinks(links, { mode: 'open' }) }
  }

  #heal(fault: Fault): void {
    if (this.#active.delete(fault)) fault.heal()
  }

  /** Picks the leader half of the time, and a random node otherwise. */
  async #pickTarget(): Promise<number> {
    const leader = await this.#cluster.findLeader()
    return leader !== undefined && this.#random() < 0.5 ? leader : this.#pick(this.#cluster.ids)
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random() * items.length)] as T
  }
}
