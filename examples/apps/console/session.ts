import type { NodeId } from 'quorate-raft'
import { Cluster } from '../../scenarios/cluster.ts'
import type { ClusterEvent } from '../../scenarios/events.ts'
import { formatEvent, type PrintableType, printableTypes } from './format-event.ts'

/** An operation that completes in a later tick, such as a write waiting to commit. */
export interface PendingOperation {
  /** Called after every tick. Returns the lines to print on completion, or `null` while pending. */
  poll(): readonly string[] | null
  /** Returns the lines to print on timeout. */
  onTimeout(): readonly string[]
}

const timeoutTicks = 300

/** The console's state, independent of the input source: the cluster, settings and pending operations. */
export class Session {
  readonly cluster: Cluster
  /** The event types to print. */
  readonly shownEvents = new Set<PrintableType>()
  showsHeartbeats = false
  /** An upper bound on link latency, in ticks. */
  maxLatency = 1
  readonly #print: (line: string) => void
  #waiting: { readonly pending: PendingOperation; readonly deadline: number }[] = []
  #lastId: NodeId

  constructor(nodes: number, seed: number, print: (line: string) => void) {
    const ids = Array.from({ length: nodes }, (_, i) => i + 1)
    this.cluster = new Cluster({ ids, seed })
    this.#lastId = nodes
    this.#print = print
    for (const type of printableTypes) {
      this.cluster.events.on(type, (event) => {
        this.#printEvent(event)
      })
    }
  }

  /** The IDs of running and crashed nodes, sorted. */
  get ids(): readonly NodeId[] {
    const running = this.cluster.nodes.map(({ id }) => id)
    return [...running, ...this.cluster.crashed].sort((a, b) => a - b)
  }

  /** IDs are never reused: a new node would not remember the votes cast under an old ID. */
  get nextId(): NodeId {
    return this.#lastId + 1
  }

  /** Starts an empty node. The caller proposes the membership change. */
  join(id: NodeId): void {
    this.cluster.add(id)
    this.#lastId = id
  }

  waitFor(pending: PendingOperation): void {
    this.#waiting.push({ pending, deadline: this.cluster.now + timeoutTicks })
  }

  /** Advances the cluster by one tick and polls the pending operations. */
  tick(): void {
    this.cluster.tick()
    const { now } = this.cluster
    const waiting = this.#waiting
    this.#waiting = []
    for (const waiter of waiting) {
      const lines = waiter.pending.poll() ?? (now >= waiter.deadline ? waiter.pending.onTimeout() : null)
      if (lines === null) this.#waiting.push(waiter)
      else for (const line of lines) this.#print(line)
    }
  }

  /**
   * A summary for detecting an idle cluster. It ignores pre-votes, which an isolated node repeats forever.
   */
  get digest(): string {
    return JSON.stringify(
      this.cluster.nodes.map((node) => {
        const { id, role, term, lastIndex, commit, applied, confState } = node.status()
        return [id, role === 'leader', term, lastIndex, commit, applied, confState]
      }),
    )
  }

  /** Times out all pending operations. */
  expirePending(): void {
    for (const { pending } of this.#waiting.splice(0))
      for (const line of pending.onTimeout()) this.#print(line)
  }

  #printEvent(event: ClusterEvent): void {
    // Leader elections are always printed.
    if (event.type !== 'leaderElected' && !this.shownEvents.has(event.type)) return
    const isHeartbeat = 'message' in event && event.message.startsWith('MsgHeartbeat')
    if (!isHeartbeat || this.showsHeartbeats) this.#print(`  tick ${event.tick}: ${formatEvent(event)}`)
  }
}
