/** Drives the processes of one cluster, and validates that they apply what the leader acknowledges. */

import { setTimeout as sleep } from 'node:timers/promises'
import { sum } from '../../tools/support/statistics.ts'
import { type Hello, parseHello, type Worker, WorkerError } from '../worker.ts'
import type { Library } from './libraries.ts'
import { parseStatus, parseTurn, type Status, type Turn } from './protocol.ts'
import { freeAddresses, type StartNode } from './workspace.ts'

export interface Load {
  readonly inFlight: number
  /** The size of a proposal, or `null` for linearizable reads. */
  readonly payloadBytes: number | null
}

interface StartedCluster {
  readonly cluster: Cluster
  readonly hello: Hello
}

const pollMs = 100
const timeoutMs = 120_000
/** A cluster is idle if its processes together use less than this fraction of a core. */
const idleCpu = 0.1
const maxIdlePolls = 30

/** Starts three processes. Resolves after a first proposal. */
export async function startCluster(start: StartNode, library: Library): Promise<StartedCluster> {
  const { name, command, settings } = library
  const members = Object.fromEntries(
    (await freeAddresses(3)).map((address, i) => [`${name}-${i + 1}`, address]),
  )
  const nodes = Object.keys(members).map((member) => start(command, { name: member, members, ...settings }))
  const cluster = new Cluster(name, nodes, library.isOnFollower)
  const [hello] = await Promise.all(nodes.map((node) => node.receive(parseHello)))
  await cluster.run({ inFlight: 1, payloadBytes: 100 }, 0)
  return { cluster, hello: hello as Hello }
}

export class Cluster {
  readonly nodes: readonly Worker[]
  readonly #name: string
  readonly #isOnFollower: boolean
  readonly #acknowledged = { commands: 0, bytes: 0 }

  constructor(name: string, nodes: readonly Worker[], isOnFollower = false) {
    this.#name = name
    this.nodes = nodes
    this.#isOnFollower = isOnFollower
  }

  /** Waits until exactly one process considers itself the leader. */
  async leader(): Promise<Worker> {
    const statuses = await this.#waitFor(
      'a leader',
      (all) => all.filter(({ isLeader }) => isLeader).length === 1,
    )
    return this.nodes[statuses.findIndex(({ isLeader }) => isLeader)] as Worker
  }

  /** Runs the load for `ms`. Resolves once every process has applied all acknowledged proposals. */
  async run(load: Load, ms: number): Promise<Turn> {
    const leader = await this.leader()
    const before = await this.#statuses()
    const caller = this.#isOnFollower ? this.nodes.find((node) => node !== leader) : leader
    const turn = await this.#run(caller as Worker, load, ms)
    const after = await this.#statuses()
    if (after.some(({ isLeader }, i) => isLeader !== (this.nodes[i] === leader)))
      throw new WorkerError(`${this.#name}: the leader changed during a turn`)
    const usage = after
      .map(({ isLeader, cpuMicros }, i) => ({
        isLeader,
        cpuMicros: cpuMicros - (before[i] as Status).cpuMicros,
      }))
      .toSorted((a, b) => Number(b.isLeader) - Number(a.isLeader))
    return { ...turn, cpuMicros: usage.map(({ cpuMicros }) => cpuMicros) }
  }

  async #run(caller: Worker, { inFlight, payloadBytes }: Load, ms: number): Promise<Turn> {
    const request =
      payloadBytes === null ? `read ${ms} ${inFlight}` : `propose ${ms} ${inFlight} ${payloadBytes}`
    const turn = await caller.request(request, parseTurn)
    if (turn.failures > 0)
      throw new WorkerError(`${this.#name}: ${turn.failures} operations failed: ${turn.firstError}`)
    if (payloadBytes === null) return turn

    this.#acknowledged.commands += turn.operations
    this.#acknowledged.bytes += turn.operations * payloadBytes
    const { commands, bytes } = this.#acknowledged
    await this.#waitForIdenticalStates(
      `${commands} commands and ${bytes} bytes`,
      (status) => status.commands === commands && status.bytes === bytes,
    )
    return turn
  }

  /** Resolves with the state once it is the same on all processes and satisfies `condition`. */
  async #waitForIdenticalStates(
    description: string,
    condition: (status: Status) => boolean,
  ): Promise<Status> {
    const [status] = await this.#waitFor(`identical states with ${description}`, (statuses) => {
      const states = new Set(statuses.map(({ commands, bytes, hash }) => `${commands} ${bytes} ${hash}`))
      return states.size === 1 && statuses.every(condition)
    })
    return status as Status
  }

  /** Takes the present state as acknowledged, after proposals that were not made by `run`. */
  async adoptState(): Promise<void> {
    const { commands, bytes } = await this.#waitForIdenticalStates('any commands', () => true)
    Object.assign(this.#acknowledged, { commands, bytes })
  }

  /**
   * Waits up to 3 s for background work, such as compaction, which would slow down the next cluster's turn.
   */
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

  async #waitFor(description: string, condition: (statuses: Status[]) => boolean): Promise<Status[]> {
    const deadline = performance.now() + timeoutMs
    for (;;) {
      const statuses = await this.#statuses()
      if (condition(statuses)) return statuses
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
