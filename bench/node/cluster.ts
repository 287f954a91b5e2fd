/** Drives the node processes of one cluster, and validates that they apply what the leader acknowledges. */

import { setTimeout as sleep } from 'node:timers/promises'
import { type Hello, parseHello } from '../compare/protocol.ts'
import { type Worker, WorkerError } from '../worker.ts'
import { parseStatus, parseTurn, type Status, type Turn } from './protocol.ts'

export interface Load {
  readonly inFlight: number
  /** The size of a proposal, or `null` for linearizable reads. */
  readonly payloadBytes: number | null
}

const pollMs = 100
/** A cluster is idle if its processes together use less than this fraction of a core. */
const idleCpu = 0.1
const maxIdlePolls = 30

export class Cluster {
  readonly #name: string
  readonly #nodes: readonly Worker[]
  readonly #timeoutMs: number
  readonly #acknowledged = { commands: 0, bytes: 0 }

  constructor(name: string, nodes: readonly Worker[], timeoutMs = 60_000) {
    this.#name = name
    this.#nodes = nodes
    this.#timeoutMs = timeoutMs
  }

  /** Waits until the nodes have started and the leader has committed entries in its term. */
  async start(): Promise<Hello> {
    const [hello] = await Promise.all(this.#nodes.map((node) => node.receive(parseHello)))
    await this.run({ inFlight: 1, payloadBytes: 100 }, 50)
    return hello as Hello
  }

  /** Applies the load to the leader. Resolves once every node has applied all acknowledged proposals. */
  async run({ inFlight, payloadBytes }: Load, ms: number): Promise<Turn> {
    const withLeader = await this.#waitFor('a leader', (statuses) =>
      statuses.some(({ isLeader }) => isLeader),
    )
    const leader = this.#nodes[withLeader.findIndex(({ isLeader }) => isLeader)] as Worker
    if (payloadBytes === null) return leader.request(`read ${ms} ${inFlight}`, parseTurn)

    const turn = await leader.request(`propose ${ms} ${inFlight} ${payloadBytes}`, parseTurn)
    this.#acknowledged.commands += turn.operations
    this.#acknowledged.bytes += turn.operations * payloadBytes
    const { commands, bytes } = this.#acknowledged
    await this.#waitFor(`identical states with ${commands} commands and ${bytes} bytes`, (statuses) =>
      statuses.every(
        (node) => node.commands === commands && node.bytes === bytes && node.hash === statuses[0]?.hash,
      ),
    )
    return turn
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
    return (await this.#statuses()).reduce((sum, { cpuMicros }) => sum + cpuMicros, 0)
  }

  async #waitFor(description: string, condition: (statuses: Status[]) => boolean): Promise<Status[]> {
    const deadline = performance.now() + this.#timeoutMs
    for (;;) {
      const statuses = await this.#statuses()
      if (condition(statuses)) return statuses
      if (performance.now() > deadline)
        throw new WorkerError(
          `${this.#name}: timed out waiting for ${description}: ${JSON.stringify(statuses)}`,
        )
      await sleep(pollMs)
    }
  }

  #statuses(): Promise<Status[]> {
    return Promise.all(this.#nodes.map((node) => node.request('status', parseStatus)))
  }
}
