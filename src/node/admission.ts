/**
 * Whether a node with an empty log may take part. It is new, or its disk was wiped: then it has forgotten how it voted and what it
 * acknowledged, and with it a majority could come about that leaves out what others rely on (thesis §3.8). The others know which: roll-call.ts.
 */

import type { RawNode } from '../core/raw-node.ts'
import type { NodeId } from '../core/types.ts'
import type { AsyncStorage } from '../storage/storage.ts'
import type { Transport } from '../transport/transport.ts'
import { WipedNodeError } from './errors.ts'
import type { Clock } from './ticker.ts'
import { decodeAnswer, encodeQuestion } from './questions.ts'

/** What it needs of its node. */
export interface Candidate {
  readonly options: {
    readonly id: NodeId
    readonly transport: Transport
    readonly now: Clock
    readonly electionTimeoutMs: number
  }
  readonly storage: AsyncStorage
  readonly raw: RawNode
  readonly isRunning: boolean
  log(level: 'info', message: string): void
  fail(error: unknown): void
}

/** Until it is open, a node hears nobody and does not stand for election. */
export class Admission {
  readonly #node: Candidate
  /** Those it began with. Who waits to be added knows none, and cannot tell when all have answered. */
  readonly #voters: readonly NodeId[]
  /** So many others have to say that they have never seen it: with fewer it could not take part in a majority anyway. */
  readonly #needed: number
  readonly #asked = new Set<NodeId>()
  #strangers = 0
  /** When the last of them said so. */
  #since = 0
  #isOpen: boolean
  /** An election timeout, or as long as timers can count to. */
  readonly #electionTimeoutMs: number

  constructor(node: Candidate) {
    this.#node = node
    const { voters } = node.raw.status().confState
    const isAlone = voters.join() === String(node.options.id)
    this.#isOpen = isAlone || !isUntouched(node.storage) || node.options.transport.request === undefined
    this.#voters = voters
    this.#needed = Math.max(1, Math.floor(voters.length / 2))
    this.#electionTimeoutMs = Math.min(node.options.electionTimeoutMs, 10_000)
  }

  /** Asks the other first members, if there are any. Who waits to be added asks those that it hears from: {@link Admission.heard}. */
  begin(): void {
    for (const id of this.#voters) this.heard(id)
  }

  /** Once it is, it stays so. Who has not answered yet is given an election timeout: it may be the one that knows. */
  get isOpen(): boolean {
    if (this.#isOpen) return true
    const haveAllAnswered = this.#voters.length > 0 && this.#strangers === this.#asked.size
    const isOver = this.#node.options.now() - this.#since >= this.#electionTimeoutMs
    this.#isOpen = this.#strangers >= this.#needed && (haveAllAnswered || isOver)
    return this.#isOpen
  }

  /** There is somebody who may know. */
  heard(peer: NodeId): void {
    if (this.#isOpen || this.#asked.has(peer) || peer === this.#node.options.id) return
    this.#asked.add(peer)
    void this.#ask(peer)
  }

  async #ask(peer: NodeId): Promise<void> {
    const { id, now } = this.#node.options
    while (this.#isWaiting()) {
      const isKnown = await this.#isKnownTo(peer)
      if (!this.#isWaiting()) return
      if (isKnown === true) return this.#node.fail(new WipedNodeError(id, peer))
      if (isKnown === false) {
        this.#strangers++
        this.#since = now()
        return
      }
      // It may not be up yet: a new group is started node by node.
      this.#node.log(
        'info',
        `node ${id} has an empty log and is waiting for ${this.#needed} peer(s) to confirm that it is new`,
      )
      await new Promise((resolve) => setTimeout(resolve, this.#electionTimeoutMs / 4))
    }
  }

  /** `null` if no answer came, or the peer cannot tell yet. */
  async #isKnownTo(peer: NodeId): Promise<boolean | null> {
    const patience = AbortSignal.timeout(4 * this.#electionTimeoutMs)
    let answer: Uint8Array | undefined
    try {
      answer = await this.#node.options.transport.request?.(
        peer,
        encodeQuestion({ type: 'isKnown' }),
        patience,
      )
    } catch {
      return null
    }
    try {
      return decodeAnswer(answer ?? new Uint8Array(), peer) as boolean | null
    } catch {
      // A member on another implementation, which keeps no such record.
      return false
    }
  }

  #isWaiting(): boolean {
    return this.#node.isRunning && !this.#isOpen
  }
}

/** Nothing is in it but what a new group begins with, if at all. */
function isUntouched(storage: AsyncStorage): boolean {
  const hardState = storage.hardState()
  return storage.lastIndex() <= 1 && (hardState === null || (hardState.term <= 1 && hardState.vote === null))
}
