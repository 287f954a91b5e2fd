/** Spreads the leaders of groups evenly over the hosts, and moves them away from hosts that are draining. */

import {
  type CatalogNode,
  findMember,
  membersOf,
  type RequestContext,
  Slots,
  unknownOutcomeError,
} from '../node/embedding.ts'
import type { Multiplexer } from './multiplexer.ts'
import type { Replicas } from './replicas.ts'
import type { BalanceRequest, LeaderReport, Transfer } from './requests.ts'

/** A transfer may fail, or an election may intervene. */
const maxRounds = 3

export class Balancer {
  readonly #catalog: CatalogNode
  readonly #replicas: Replicas
  readonly #multiplexer: Multiplexer
  readonly #slots: Slots

  constructor(catalog: CatalogNode, replicas: Replicas, multiplexer: Multiplexer) {
    this.#catalog = catalog
    this.#replicas = replicas
    this.#multiplexer = multiplexer
    const { clock, electionTimeoutMs } = catalog.config
    this.#slots = new Slots({
      clock,
      limit: replicas.limits.maxConcurrentTransfers,
      stallMs: electionTimeoutMs,
    })
  }

  /**
   * Transfers leaderships until they are even, and returns the reports of the reachable hosts.
   * @param source - the only host that gives up leaderships, or `null` for all
   */
  async balance(source: string | null, context: RequestContext): Promise<readonly LeaderReport[]> {
    let reports = await this.collect(context)
    for (let round = 0; round < maxRounds; round++) {
      const transfers = planTransfers(reports).filter(({ from }) => from === (source ?? from))
      if (transfers.length === 0) break
      await this.#exchange(transfers, context)
      reports = await this.collect(context)
    }
    return reports
  }

  /** Gives up this host's leaderships, and returns the groups that it still leads. */
  async drain(context: RequestContext): Promise<readonly string[]> {
    const name = this.#catalog.config.name as string
    this.#replicas.isDraining = true
    const reports = await this.balance(name, context)
    return reports.find(({ host }) => host === name)?.groups.map(([group]) => group) ?? []
  }

  /** Returns the reports of the hosts that respond. */
  collect(context: RequestContext): Promise<readonly LeaderReport[]> {
    return this.#exchange([], context)
  }

  serve({ transfers, timeoutMs }: BalanceRequest): Promise<LeaderReport> {
    return this.#execute(transfers, this.#catalog.tasks.context(timeoutMs))
  }

  /** Sends each reachable host its transfers, and returns the reports of those that respond. */
  async #exchange(transfers: readonly Transfer[], context: RequestContext): Promise<readonly LeaderReport[]> {
    const catalog = this.#catalog
    const { name: self, clock, electionTimeoutMs } = catalog.config
    const remainingMs = Math.min(Math.max(1, context.deadline - clock.now()), 1e9)
    const ask = async (host: string): Promise<LeaderReport> => {
      const own = transfers.filter(({ from }) => from === host)
      if (host === self) return this.#execute(own, context)
      if (own.length === 0) return this.#askForReport(host, Math.min(remainingMs / 2, electionTimeoutMs))
      return this.#multiplexer.ask(
        host,
        { type: 'balance', transfers: own, timeoutMs: remainingMs },
        remainingMs,
      )
    }
    const hosts = membersOf(catalog.view.applied.membership).filter(({ name }) =>
      this.#multiplexer.isReachable(name),
    )
    const results = await catalog.tasks.race(
      Promise.allSettled(hosts.map(({ name }) => ask(name))),
      context,
      (cancellation) => unknownOutcomeError('Leadership transfers were started', cancellation),
    )
    return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  }

  /** Repeats the request after a connection reset, because a host without a report is given no leaderships. */
  async #askForReport(host: string, timeoutMs: number): Promise<LeaderReport> {
    const { lifecycle, tasks, config } = this.#catalog
    const deadline = config.clock.now() + timeoutMs
    for (let leftMs = timeoutMs; ;) {
      try {
        return await this.#multiplexer.ask(host, { type: 'balance', transfers: [], timeoutMs }, leftMs)
      } catch (error) {
        await tasks.sleep(config.heartbeatIntervalMs)
        leftMs = deadline - config.clock.now()
        if (leftMs <= 0 || !lifecycle.isRunning || !this.#multiplexer.isReachable(host)) throw error
      }
    }
  }

  async #execute(transfers: readonly Transfer[], context: RequestContext): Promise<LeaderReport> {
    const { name, clock } = this.#catalog.config
    const transfer = async ({ group, to }: Transfer): Promise<void> => {
      const slot = this.#slots.request(to)
      await slot.granted
      const running = this.#replicas.all.get(group)?.running ?? null
      const target = running === null ? undefined : findMember(running.view.applied.membership, to)
      const isWanted = clock.now() < context.deadline && context.signal?.aborted !== true
      // After a failure, the next round plans another transfer.
      if (isWanted && target !== undefined)
        await running?.admin.transferAsLeader(target.id, context).catch(() => {})
      slot.release()
    }
    await Promise.all(transfers.map(transfer))
    const groups: LeaderReport['groups'][number][] = []
    for (const { group, id: self, running } of this.#replicas.all.values()) {
      if (running?.view.leader !== self) continue
      const { view } = running
      const voters = view.applied.membership.confState.voters.filter((id) => id !== self && view.isActive(id))
      groups.push([group, voters.map((id) => view.nameOf(id))])
    }
    const isDraining = this.#replicas.isDraining || this.#catalog.lifecycle.departure === 'leaving'
    return { host: name as string, isDraining, groups, dormant: this.#replicas.dormancy.report() }
  }
}

/** Moves one leadership at a time to its least loaded candidate, for as long as that reduces a difference. */
function planTransfers(reports: readonly LeaderReport[]): readonly Transfer[] {
  const loads = new Map(
    reports.map(({ host, isDraining, groups }) => [host, isDraining ? Infinity : groups.length]),
  )
  const loadOf = (host: string): number => loads.get(host) ?? Infinity
  const placements = reports.flatMap(({ host, groups }) =>
    groups.map(([group, candidates]) => ({ group, from: host, to: host, hosts: [host, ...candidates] })),
  )
  for (let isImproving = true; isImproving;) {
    isImproving = false
    for (const placement of placements) {
      const best = placement.hosts.reduce((a, b) => (loadOf(b) < loadOf(a) ? b : a))
      if (!(loadOf(best) + 1 < loadOf(placement.to))) continue
      loads.set(best, loadOf(best) + 1).set(placement.to, loadOf(placement.to) - 1)
      placement.to = best
      isImproving = true
    }
  }
  return placements.flatMap(({ group, from, to }) => (from === to ? [] : [{ group, from, to }]))
}
