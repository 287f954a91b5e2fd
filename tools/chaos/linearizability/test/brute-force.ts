/** A reference checker that implements the definition of linearizability directly. */

import type { Operation, Value } from '../index.ts'

/**
 * Tries every order with every subset of the pending operations. Use it only for tiny histories of one key.
 */
export function bruteForce(history: readonly Operation[]): boolean {
  const effective = history.filter(({ failed }) => failed !== true)
  const completed = effective.filter(({ returned }) => returned !== null)
  return subsets(effective.filter(({ returned }) => returned === null)).some((chosen) =>
    canExtend([], [...completed, ...chosen]),
  )
}

function subsets<Item>(items: readonly Item[]): Item[][] {
  const [first, ...rest] = items
  if (first === undefined) return [[]]
  return subsets(rest).flatMap((subset) => [subset, [first, ...subset]])
}

/** Returns whether `prefix` extends to a valid order that respects real time. */
function canExtend(prefix: readonly Operation[], others: readonly Operation[]): boolean {
  if (others.length === 0) return isValidOrder(prefix)
  return others.some(
    (next, i) =>
      others.every(({ returned }) => returned === null || returned >= next.invoked) &&
      canExtend([...prefix, next], others.toSpliced(i, 1)),
  )
}

interface UntypedOperation {
  readonly kind: string
  readonly input?: unknown
  readonly output?: unknown
}

function isValidOrder(order: readonly Operation[]): boolean {
  let current: Value = null
  for (const { kind, input, output } of order as readonly UntypedOperation[]) {
    if (kind === 'write') current = input as Value
    else if (kind === 'cas') {
      const { from, to } = input as { from: Value; to: Value }
      if (output !== undefined && output !== (current === from)) return false
      if (current === from) current = to
    } else if (output !== undefined && output !== current) return false
  }
  return true
}
