/**
 * Client histories: their types, consistency checks and recorder.
 *
 * Every operation touches one key. Linearizability is compositional, so keys can be checked independently.
 */

/** A register value. Values are compared with `===`. */
export type Value = string | number | boolean | null

/** The fields common to all operations. */
export interface OperationBase {
  /**
   * The client's id. A client runs one operation at a time, and must use a new id after one with an unknown
   * outcome.
   */
  readonly client: string | number
  /** The name of the register. */
  readonly key: string
  /**
   * The invocation time in any unit, from a clock or counter shared by all clients. An operation precedes
   * another only if its `returned` is strictly less than the other's `invoked`, so a coarse clock weakens the
   * check.
   */
  readonly invoked: number
  /**
   * The response time, or `null` if the outcome is unknown. Such a pending operation may take effect at any
   * time after `invoked`, or never.
   */
  readonly returned: number | null
  /**
   * Set if the service guaranteed that the operation will never take effect. Observing it is then a
   * violation.
   */
  readonly failed?: boolean
  /** Arbitrary user data, ignored by the checker. */
  readonly note?: unknown
}

/** Reads a register. The initial value is `null`. */
interface ReadOperation extends OperationBase {
  readonly kind: 'read'
  /** The value read. Omitted if the operation is pending or failed. */
  readonly output?: Value
}

/** Writes a register. */
export interface WriteOperation extends OperationBase {
  readonly kind: 'write'
  readonly input: Value
}

/** Compare-and-set: writes `to` if the register holds `from`. */
export interface CasOperation extends OperationBase {
  readonly kind: 'cas'
  readonly input: { readonly from: Value; readonly to: Value }
  /**
   * Whether the value matched. A mismatch is a result, not a failure. Omitted if the operation is pending or
   * failed.
   */
  readonly output?: boolean
}

/** A client operation, discriminated by `kind`. */
export type Operation = ReadOperation | WriteOperation | CasOperation

/** Formats an operation, for example `write "a"` or `cas 1 to 2: no`. */
export function describeOperation(operation: Operation): string {
  const { kind } = operation
  switch (kind) {
    case 'read':
      return operation.output === undefined ? kind : `${kind}: ${show(operation.output)}`
    case 'write':
      return `${kind} ${show(operation.input)}`
    case 'cas': {
      const { from, to } = operation.input
      const result = operation.output === undefined ? '' : `: ${operation.output ? 'yes' : 'no'}`
      return `${kind} ${show(from)} to ${show(to)}${result}`
    }
  }
}

export function show(value: Value): string {
  const text = JSON.stringify(value)
  return text.length > 24 ? `${text.slice(0, 23)}…` : text
}

/**
 * Rejects overlapping operations of one client, which indicate a recording error.
 * @param locate - describes the position of an operation in an error message
 */
export function checkHistory(
  operations: readonly Operation[],
  locate = (index: number) => `index ${index}`,
): void {
  const locationOf = (operation: Operation): string => locate(operations.indexOf(operation))
  const endOf = ({ returned }: Operation): number => returned ?? Infinity
  for (const ofClient of groupBy(operations, ({ client }) => client)) {
    ofClient.sort((a, b) => a.invoked - b.invoked || endOf(a) - endOf(b))
    for (const [i, operation] of ofClient.entries()) {
      const previous = ofClient[i - 1]
      if (previous === undefined || endOf(previous) <= operation.invoked) continue
      const outcome = previous.returned === null ? 'never returned' : `returned at ${previous.returned}`
      throw new Error(
        `${locationOf(operation)}: client ${show(operation.client)} invoked an operation at ${operation.invoked}, but its previous one (${locationOf(previous)}) ${outcome}. Use a new client id after an unknown outcome`,
      )
    }
  }
}

/** Groups items by key, preserving their order. */
export function groupBy<Item>(items: Iterable<Item>, keyOf: (item: Item) => unknown): Item[][] {
  const groups = new Map<unknown, Item[]>()
  for (const item of items) {
    const key = keyOf(item)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [item])
    else group.push(item)
  }
  return [...groups.values()]
}

/** Serializes a history in the format that parse.ts reads. */
export function formatHistory(operations: readonly Operation[]): string {
  return operations.map((operation) => `${JSON.stringify(operation)}\n`).join('')
}

/** The part of an {@link Operation} that is known at invocation. */
type Invocation = { readonly client: string | number; readonly key: string } & (
  | { readonly kind: 'read' }
  | { readonly kind: 'write'; readonly input: Value }
  | { readonly kind: 'cas'; readonly input: { readonly from: Value; readonly to: Value } }
)

/** An operation awaiting its response. Call one of the methods once, or neither if the outcome is unknown. */
interface PendingOperation {
  /** Records a response. `read` and `cas` require an `output`. */
  complete(time: number, output?: Value): void
  /** Records that the operation has not taken effect and never will. */
  fail(time: number): void
}

/** Records a history for `checkLinearizability`. */
export class HistoryRecorder {
  readonly #operations: Operation[] = []

  /**
   * Records an invocation. Call it before sending the request.
   * @param time - See {@link OperationBase.invoked}.
   */
  invoke(invocation: Invocation, time: number): PendingOperation {
    const operation: Operation = { ...invocation, invoked: time, returned: null }
    this.#operations.push(operation)
    return {
      complete: (returned, output) =>
        void Object.assign(operation, { returned }, output !== undefined && { output }),
      fail: (returned) => void Object.assign(operation, { returned, failed: true }),
    }
  }

  /** Returns the operations recorded so far, in invocation order. */
  operations(): readonly Operation[] {
    return this.#operations
  }
}
