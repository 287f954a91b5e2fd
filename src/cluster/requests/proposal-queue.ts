/** The queue of `proposals.ts`, which decides the order in which a node submits its proposals. */

import { type Link, LinkedList } from '../../base/linked-list.ts'

/**
 * The queue has one first-in, first-out list for each lane:
 *
 * - `internal`: an operation of the node itself, which precedes all other proposals.
 * - `high`: a command with `priority: 'high'`, which precedes the other commands.
 * - `normal`: a command that belongs in no other lane.
 * - `patient`: the timeout is longer than the node's default. These commands take turns with the `normal`
 *   commands, which would otherwise be refused for as long as a large import is waiting.
 */
export type Lane = 'internal' | 'high' | 'normal' | 'patient'

export interface Queued {
  /** Only the queue sets this field. Initially `null`. */
  queueLink: Link<this> | null
  readonly lane: Lane
  /** The proposal's size, in units of one small command (`proposal-window.ts`). */
  readonly work: number
}

export class ProposalQueue<Item extends Queued> {
  readonly #items: Record<Lane, LinkedList<Item>> = {
    internal: new LinkedList(),
    high: new LinkedList(),
    normal: new LinkedList(),
    patient: new LinkedList(),
  }
  readonly #work: Record<Lane, number> = { internal: 0, high: 0, normal: 0, patient: 0 }
  #size = 0
  /**
   * The lane of the last deleted item that was not `high`. If it is `normal`, `patient` has the next turn.
   */
  #lastLane: Lane = 'internal'

  get size(): number {
    return this.#size
  }

  /** Returns the queued work that precedes a new item of a lane. */
  workAhead(lane: Lane): number {
    const own = this.#work[lane]
    if (lane === 'high') return own
    // `normal` and `patient` take turns, so the other lane adds at most as much work as the item's own lane.
    return this.#work.high + own + Math.min(own, this.#work[lane === 'normal' ? 'patient' : 'normal'])
  }

  add(item: Item): void {
    item.queueLink = this.#items[item.lane].add(item)
    this.#work[item.lane] += item.work
    this.#size++
  }

  delete(item: Item): void {
    const wasQueued = this.#items[item.lane].delete(item.queueLink)
    if (!wasQueued) return
    this.#work[item.lane] -= item.work
    this.#size--
    if (item.lane !== 'high') this.#lastLane = item.lane
  }

  /**
   * Visits the items in order until `visitor` returns false. In the `high` lane, false skips only the rest of
   * that lane, because the lane has its own limit and the other lanes may still have room. The visitor may
   * delete the items.
   */
  visit(visitor: (item: Item) => boolean): void {
    const { internal, high, normal, patient } = this.#items
    for (const item of internal) if (!visitor(item)) return
    for (const item of high) if (!visitor(item)) break
    const [first, second] = this.#lastLane === 'normal' ? [patient, normal] : [normal, patient]
    const others = second[Symbol.iterator]()
    for (const item of first) {
      if (!visitor(item)) return
      const other = others.next()
      if (other.done !== true && !visitor(other.value)) return
    }
    for (const item of others) if (!visitor(item)) return
  }
}
