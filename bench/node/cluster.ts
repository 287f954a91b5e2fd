/** Drives the processes of one cluster, and validates that they apply what the leaders acknowledge. */

import { setTimeout as sleep } from 'node:timers/promises'
import { sum } from '../statistics.ts'
import { type Hello, parseHello, parseObject, type Worker, WorkerError } from '../worker.ts'
import type { Library } from './libraries.ts'
import { parseStatus, parseTurn, type Status, type Turn } from './protocol.ts'
import { freeAddresses, type StartNode } from './workspace.ts'

export interface Load {
  /** The total of all processes. */
  readonly inFlight: number
  /** The size of a proposal, or `null` for linearizable reads. */
  readonly payloadBytes: number | null
}

export interface StartedCluster {
  readonly cluster: Cluster
  readonly hello: Hello
  /** Starts the process at `index` again, and replaces it in `cluster.nodes`. */
  readonly restart: (index: number) => Worker
}

const pollMs = 100
const timeoutMs = 120_000
/** A cluster is idle if its processes together use less than this fraction of a core. */
const idleCpu = 0.1
const maxIdlePolls = 30
/** The heartbeats of many more active groups would saturate three processes on a small machine. */
const maxGroupsAtOnce = 1000

/** Starts three processes. Resolves after as many proposals as there are groups, in rotation. */
export async function startCluster(start: StartNode, library: Library): Promise<StartedCluster> {
  const { name, command, settings } = library
  const groups = settings?.groups ?? 1
  const members = Object.fromEntries(
    (await freeAddresses(3)).map((address, i) => [`${name}-${i + 1}`, address]),
  )
  const open = (index: number): Worker =>
    start(command, { name: `${name}-${index + 1}`, members, ...settings })
  const nodes = [0, 1, 2].map(open)
  const cluster = new Cluster(name, nodes, groups, library.isOnFollower)
  const [hello] = await Promise.all(nodes.map((node) => node.receive(parseHello)))
  for (let written = 0; written < groups; written += maxGroupsAtOnce)
    await cluster.run({ inFlight: Math.min(groups, maxGroupsAtOnce), payloadBytes: 100 }, 0)
  return { cluster, hello: hello as Hello, restart: (index) => (nodes[index] = open(index)) }
}

export class Cluster {
  readonly nodes: readonly Worker[]
  readonly groups: number
  readonly #name: string
  readonly #isOnFollower: boolean
  readonly #acknowledged = { commands: 0, bytes: 0 }
  /** Failed proposals, which may or may not be applied. */
  readonly #failed = { commands: 0, bytes: 0 }

  constructor(name: string, nodes: readonly Worker[], groups = 1, isOnFollower = false) {
    this.#name = name
    this.nodes = nodes
    this.groups = groups
    this.#isOnFollower = isOnFollower
  }

  /** Resolves with the number of groups that each process leads, once every group has a leader. */
  async waitForLeaders(): Promise<number[]> {
    const statuses = await this.#waitFor(
      `${this.groups} leaders`,
      (current) => sum(current.map(({ leaders }) => leaders)) === this.groups,
    )
    return statuses.map(({ leaders }) => leaders)
  }

  /** Resolves with the leader of a cluster that has one group. */
  async leader(): Promise<Worker> {
    return this.nodes[(await this.waitForLeaders()).indexOf(1)] as Worker
  }

  /** Transfers leaderships until the numbers of groups that the processes lead differ by at most one. */
  async balance(): Promise<void> {
    await this.#waitFor('balanced leaders', async () => {
      const leaders = await this.waitForLeaders()
      if (Math.max(...leaders) - Math.min(...leaders) <= 1) return true
      await Promise.all(this.nodes.map((node) => node.request('balance', parseObject)))
      return false
    })
  }

  /**
   * Divides the load among the processes by the number of groups that they lead. Resolves once every process has applied
   * all acknowledged proposals.
   */
  async run(load: Load, ms: number): Promise<Turn> {
    const leaders = await this.waitForLeaders()
    const before = await this.#statuses()
    const shares = this.#isOnFollower ? [...leaders.slice(1), ...leaders.slice(0, 1)] : leaders
    const turn = await this.#run(load, ms, shares)
    const after = await this.#statuses()
    if (this.groups === 1 && after.some((status, i) => status.leaders !== leaders[i]))
      throw new WorkerError(`${this.#name}: the leader changed during a turn`)
    const usage = after
      .map((status, i) => ({
        leaders: status.leaders,
        cpuMicros: status.cpuMicros - (before[i] as Status).cpuMicros,
      }))
      .toSorted((a, b) => b.leaders - a.leaders)
    return { ...turn, cpuMicros: usage.map(({ cpuMicros }) => cpuMicros) }
  }

  /** @param leaders - the number of groups whose load each process generates */
  async #run({ inFlight, payloadBytes }: Load, ms: number, leaders: readonly number[]): Promise<Turn> {
    const turns = await Promise.all(
      this.nodes.flatMap((node, i) => {
        if (leaders[i] === 0) return []
        const share = Math.max(1, Math.round((inFlight * (leaders[i] as number)) / this.groups))
        const request =
          payloadBytes === null ? `read ${ms} ${share}` : `propose ${ms} ${share} ${payloadBytes}`
        return node.request(request, parseTurn)
      }),
    )
    const turn = combine(turns)
    // Among many groups under load, a few changes of leader are part of the result. With one group, they invalidate it.
    if (turn.failures > 0 && this.groups === 1)
      throw new WorkerError(`${this.#name}: ${turn.failures} operations failed: ${turn.firstError}`)
    if (payloadBytes === null) return turn

    this.#acknowledged.commands += turn.operations
    this.#acknowledged.bytes += turn.operations * payloadBytes
    this.#failed.commands += turn.failures
    this.#failed.bytes += turn.failures * payloadBytes
    const { commands, bytes } = this.#acknowledged
    await this.waitForIdenticalStates(`${commands} commands and ${bytes} bytes`, (status) =>
      (['commands', 'bytes'] as const).every((key) => {
        const unacknowledged = status[key] - this.#acknowledged[key]
        return unacknowledged >= 0 && unacknowledged <= this.#failed[key]
      }),
    )
    return turn
  }

  /** Resolves with the state once it is the same on all processes and satisfies `condition`. */
  async waitForIdenticalStates(description: string, condition: (status: Status) => boolean): Promise<Status> {
    const [status] = await this.#waitFor(`identical states with ${description}`, (statuses) => {
      const states = new Set(statuses.map(({ commands, bytes, hash }) => `${commands} ${bytes} ${hash}`))
      return states.size === 1 && statuses.every(condition)
    })
    return status as Status
  }

  /** Takes the present state as acknowledged, after proposals that were not made by `run`. */
  async adoptState(): Promise<void> {
    const { commands, bytes } = await this.waitForIdenticalStates('any commands', () => true)
    Object.assign(this.#acknowledged, { commands, bytes })
  }

  /** Waits up to 3 s for background work, such as compaction, which would slow down the next cluster's turn. */
  async waitUntilIdle(): Promise<void> {
    let before = await this.#cpuMicros()
    for (let poll = 0; poll < maxIdlePolls; poll++) {
      await sleep(pollMs)
      const after = await this.#cpuMicros()
      if (after - before < idleCpu * pollMs * 1000) return
      before = after
    }
  }

  async #cpuMicros(): Promise<number> {
    return sum((await this.#statuses()).map(({ cpuMicros }) => cpuMicros))
  }

  async #waitFor(
    description: string,
    condition: (statuses: Status[]) => boolean | Promise<boolean>,
  ): Promise<Status[]> {
    const deadline = performance.now() + timeoutMs
    for (;;) {
      const statuses = await this.#statuses()
      if (await condition(statuses)) return statuses
      if (performance.now() > deadline) {
        const stderr = this.nodes.map((node) => node.stderr).join('')
        throw new WorkerError(
          `${this.#name}: timed out waiting for ${description}: ${JSON.stringify(statuses)}\n${stderr}`.trim(),
        )
      }
      await sleep(pollMs)
    }
  }

  #statuses(): Promise<Status[]> {
    return Promise.all(this.nodes.map((node) => node.request('status', parseStatus)))
  }
}

/** Combines concurrent turns. The duration and the event-loop delay are those of the slowest process. */
function combine(turns: readonly Turn[]): Turn {
  return {
    operations: sum(turns.map(({ operations }) => operations)),
    failures: sum(turns.map(({ failures }) => failures)),
    firstError: turns.find(({ failures }) => failures > 0)?.firstError ?? '',
    wallMicros: Math.max(...turns.map(({ wallMicros }) => wallMicros)),
    longestStallMs: Math.max(...turns.map(({ longestStallMs = 0 }) => longestStallMs)),
  }
}
