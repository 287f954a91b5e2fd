/** Simulated clients. Each runs one operation at a time and retries after a rejection or timeout. */

import type { LogIndex, NodeId, Term } from '../../../../src/core/types.ts'
import type { Rng } from '../../common/env/rng.ts'
import type { World } from '../world.ts'
import type { ClientResult } from './applier.ts'
import type { SimNode } from './node.ts'
import { type CommandKind, encodeCommand, isList } from './state-machine.ts'

/** A client operation in the history of a run. */
export interface Operation {
  /** The client id. A client takes a new id after an operation with an unknown outcome. */
  readonly client: number
  readonly kind: CommandKind | 'read'
  readonly key: number
  readonly value: number
  readonly expected: number
  /** Logical time of the invocation. All `invoked` and `returned` times in a history are distinct. */
  readonly invoked: number
  returned: number | null
  /**
   * `open`: still pending. `done`: took effect. `failed`: will never take effect. `unknown`: may take
   * effect.
   */
  outcome: 'open' | 'done' | 'failed' | 'unknown'
  /** The value read or, for a command, 1 on success and 0 for a `cas` mismatch. */
  result: number | readonly number[]
}

/** The nodes that clients contact, and the global state that their reads are checked against. */
export interface Cluster {
  readonly nodes: readonly SimNode[]
  /** The highest index committed on any node. */
  readonly committed: LogIndex
  /** The highest term that has had a leader. */
  readonly lastLeaderTerm: Term
}

const clientDelay = 500
/** Floods append to a dedicated list, which the linearizability checker verifies without a search. */
const floodKey = 1023

/** Runs the client workload and records its history. */
export class Clients {
  readonly #world: World
  readonly #cluster: Cluster
  readonly #history: Operation[] = []
  #logicalTime = 0
  #lastClientId = 0
  #lastReadId = 0
  #lastValue = 0
  #isStopped = false
  #isPaused = false
  #open = 0

  constructor(world: World, cluster: Cluster) {
    this.#world = world
    this.#cluster = cluster
  }

  /** All operations in invocation order. */
  get history(): readonly Operation[] {
    return this.#history
  }

  /** The number of pending operations. */
  get open(): number {
    return this.#open
  }

  start(): void {
    for (let i = 0; i < this.#world.config.clients; i++)
      new Client(this, this.#world.rng.fork('client', i)).scheduleNext()
  }

  /**
   * Starts `count` single-operation clients that prefer node `at`. Only reads and appends are allowed,
   * because many concurrent register writes would make the linearizability check too expensive.
   */
  flood(count: number, kind: 'read' | 'append', rng: Rng, at: NodeId | null = null): void {
    for (let i = 0; i < count; i++) new Client(this, rng.fork('flood', i)).runOnce(kind, at)
  }

  /** Pauses or resumes the start of new operations. */
  setPaused(paused: boolean): void {
    this.#isPaused = paused
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** Stops starting new operations permanently. */
  stop(): void {
    this.#isStopped = true
  }

  get world(): World {
    return this.#world
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  get cluster(): Cluster {
    return this.#cluster
  }

  nextClientId(): number {
    return ++this.#lastClientId
  }

  nextReadId(): number {
    return ++this.#lastReadId
  }

  nextValue(): number {
    return ++this.#lastValue
  }

  /** Records the invocation of an operation. */
  invoke(client: number, kind: Operation['kind'], key: number, value: number, expected: number): Operation {
    this.#open++
    const operation: Operation = {
      client,
      kind,
      key,
      value,
      expected,
      invoked: this.#logicalTime++,
      returned: null,
      outcome: 'open',
      result: 0,
    }
    this.#history.push(operation)
    return operation
  }

  /** Records the outcome of an operation. */
  finish(
    operation: Operation,
    outcome: 'done' | 'failed' | 'unknown',
    result: number | readonly number[],
  ): void {
    this.#open--
    operation.outcome = outcome
    operation.result = result
    if (outcome !== 'unknown') operation.returned = this.#logicalTime++
  }

  /** Picks the node to contact: usually `hint`, otherwise a random one. */
  choose(rng: Rng, hint: NodeId | null): SimNode {
    const { nodes } = this.#cluster
    const hinted = nodes.find(({ id }) => id === hint)
    return hinted !== undefined && rng.below(8) > 0 ? hinted : rng.pick(nodes)
  }
}

class Client {
  readonly #clients: Clients
  readonly #rng: Rng
  #id: number
  #serial = 0
  #isOneShot = false
  /** The node that served the last successful request. */
  #hint: NodeId | null = null
  /** The last value observed per key, used as the expected value of a `cas`. */
  readonly #lastObserved = new Map<number, number>()

  constructor(clients: Clients, rng: Rng) {
    this.#clients = clients
    this.#rng = rng
    this.#id = clients.nextClientId()
  }

  /** Runs a single operation and stops. */
  runOnce(kind: 'read' | 'append', at: NodeId | null): void {
    this.#isOneShot = true
    this.#hint = at
    const { keys } = this.#clients.world.config
    if (kind === 'read') this.#read(this.#rng.below(keys))
    else this.#write('append', floodKey, 0)
  }

  /** Schedules the next operation after a random think time. */
  scheduleNext(): void {
    if (this.#isOneShot) return
    const { scheduler, config } = this.#clients.world
    scheduler.after(this.#rng.exponential(config.thinkMs * 1000), () => {
      if (this.#clients.isPaused) this.scheduleNext()
      else if (!this.#clients.isStopped) this.#begin()
    })
  }

  #begin(): void {
    const rng = this.#rng
    const key = rng.below(this.#clients.world.config.keys)
    const choice = rng.below(10)
    if (choice < 4) return this.#read(key)
    if (isList(key)) return this.#write('append', key, 0)
    if (choice < 8) return this.#write('put', key, 0)
    this.#write('cas', key, this.#lastObserved.get(key) ?? 0)
  }

  #write(kind: CommandKind, key: number, expected: number): void {
    const { config } = this.#clients.world
    const value = this.#clients.nextValue()
    const serial = ++this.#serial
    const operation = this.#clients.invoke(this.#id, kind, key, value, expected)
    const data = encodeCommand({ kind, client: this.#id, serial, key, value, expected }, config.padding)
    const id = this.#id
    this.#attempt(operation, 1, (node, reply) => node.command(id, serial, data, reply))
  }

  #read(key: number): void {
    const { world } = this.#clients
    const operation = this.#clients.invoke(this.#id, 'read', key, 0, 0)
    this.#attempt(operation, 1, (node, reply) => {
      const { committed, lastLeaderTerm } = this.#clients.cluster
      return node.read(this.#clients.nextReadId(), key, (response) => {
        // A read must reflect everything committed before it arrived, even if no client has a response yet.
        // This catches stale reads earlier than the linearizability check can.
        if (response.status === 'done' && response.index < committed)
          world.violated(
            'ReadFreshness',
            `a read on node ${node.id} observed index ${response.index}, but ${committed} was committed before it began`,
          )
        // A leader that was already superseded cannot have confirmed its leadership, by quorum or by lease.
        const { role, term = 0 } = response.status === 'done' ? (node.raw?.status() ?? {}) : {}
        if (role === 'leader' && term < lastLeaderTerm)
          world.violated(
            'ReadFreshness',
            `node ${node.id} served a read as leader of term ${term}, but term ${lastLeaderTerm} had a leader before it began`,
          )
        reply(response)
      })
    })
  }

  #attempt(
    operation: Operation,
    count: number,
    request: (node: SimNode, reply: (response: ClientResult) => void) => 'accepted' | 'rejected',
    isUncertain = false,
  ): void {
    const { world } = this.#clients
    const node = this.#clients.choose(this.#rng, this.#hint)
    let isSettled = false
    const settle = (action: () => void): void => {
      if (isSettled) return
      isSettled = true
      action()
    }
    // An attempt that was neither rejected nor reported lost may still take effect at any time.
    const retry = (mayTakeEffect: boolean): void => {
      this.#hint = null
      if (operation.outcome !== 'open') return
      if (count >= 8 || this.#rng.below(8) === 0)
        return this.#abandon(operation, isUncertain || mayTakeEffect)
      if (operation.kind !== 'read' && count === 1) world.cover('command retried')
      this.#attempt(operation, count + 1, request, isUncertain || mayTakeEffect)
    }
    world.scheduler.after(clientDelay + this.#rng.exponential(clientDelay), () => {
      const isSkipped = !world.config.contactLeaderless && node.isLeaderless
      const result = isSkipped
        ? 'rejected'
        : request(node, (response) => {
            settle(() => {
              if (response.status === 'done') this.#complete(operation, response.value, node.id)
              else retry(response.status === 'unknown')
            })
          })
      const [wait, mayTakeEffect] =
        result === 'rejected' ? [this.#rng.exponential(20_000), false] : [world.config.timeoutMs * 1000, true]
      world.scheduler.after(wait, () => {
        settle(() => {
          retry(mayTakeEffect)
        })
      })
    })
  }

  #complete(operation: Operation, value: number | readonly number[], node: NodeId): void {
    if (operation.outcome !== 'open') return
    this.#hint = node
    this.#clients.finish(operation, 'done', value)
    if (operation.kind === 'read' && typeof value === 'number') this.#lastObserved.set(operation.key, value)
    else if (operation.kind === 'put') this.#lastObserved.set(operation.key, operation.value)
    this.scheduleNext()
  }

  #abandon(operation: Operation, mayTakeEffect: boolean): void {
    if (operation.kind === 'read') this.#clients.finish(operation, 'failed', 0)
    else if (!mayTakeEffect) {
      this.#clients.finish(operation, 'failed', 0)
      this.#clients.world.cover('command rejected on every attempt')
    } else {
      // The command may still take effect. A client has at most one pending operation, so take a new id.
      this.#clients.finish(operation, 'unknown', 0)
      this.#clients.world.cover('outcome unknown')
      this.#id = this.#clients.nextClientId()
      this.#serial = 0
    }
    this.scheduleNext()
  }
}
