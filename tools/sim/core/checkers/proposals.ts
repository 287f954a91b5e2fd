import type { Message } from '../../../../src/core/messages.ts'
import type { Entry, NodeId } from '../../../../src/core/types.ts'
import type { CheckerContext } from './context.ts'

/**
 * Checks that leaders append each call of `propose` at most once. The sessions of the state machine would
 * hide a second copy, but an application without sessions would execute it.
 *
 * A call is identified by its payload object, which neither the core nor the simulated network copies.
 */
export class ProposalChecker {
  readonly #context: CheckerContext
  /** The number of times that each MsgProp was sent and has not yet been received. */
  readonly #inFlight = new WeakMap<Message, number>()
  /** The number of copies of each payload that the network has added and no leader has appended. */
  readonly #duplicates = new WeakMap<Uint8Array, number>()
  /** The term and index at which each payload was first appended. */
  readonly #positions = new WeakMap<Uint8Array, string>()

  constructor(context: CheckerContext) {
    this.#context = context
  }

  sent(message: Message): void {
    if (message.type === 'MsgProp') add(this.#inFlight, message, 1)
  }

  received(message: Message): void {
    if (message.type !== 'MsgProp') return
    const inFlight = add(this.#inFlight, message, -1)
    if (inFlight >= 0) return

    for (const entry of message.entries)
      if (entry.type === 'EntryNormal' && entry.data !== null) add(this.#duplicates, entry.data, 1)
  }

  appendedByLeader(id: NodeId, entry: Entry): void {
    if (entry.type !== 'EntryNormal' || entry.data === null) return
    const position = `${entry.term}/${entry.index}`
    const first = this.#positions.get(entry.data)
    if (first === undefined) {
      this.#positions.set(entry.data, position)
      return
    }

    const duplicates = add(this.#duplicates, entry.data, -1)
    if (duplicates < 0)
      this.#context.violated(
        'ProposalAppendedOnce',
        `node ${id} appended a proposal at ${position} that was already appended at ${first}`,
      )
    this.#context.exempt('proposal duplicated by the network')
  }
}

/** Adds `amount` to the count of `key`, and returns the sum. */
function add<K extends object>(counts: WeakMap<K, number>, key: K, amount: number): number {
  const sum = (counts.get(key) ?? 0) + amount
  counts.set(key, sum)
  return sum
}
