/** Converts the operations of the clients to a history of registers, for the linearizability checker. */

import {
  groupBy,
  type Operation as RegisterOperation,
  type OperationBase,
} from '../../chaos/linearizability/history.ts'
import type { Operation } from './env/clients.ts'
import { isList } from './env/state-machine.ts'

export function toHistory(operations: readonly Operation[]): RegisterOperation[] {
  return groupBy(operations, ({ key }) => key).flatMap((ofKey) =>
    ofKey.some(({ key }) => isList(key)) ? fromList(ofKey) : ofKey.map(fromRegister),
  )
}

function fromRegister(operation: Operation): RegisterOperation {
  const { kind, value, expected, outcome, result } = operation
  const base = baseOf(operation)
  const isDone = outcome === 'done'
  if (kind === 'put') return { ...base, kind: 'write', input: value }
  if (kind === 'read')
    return { ...base, kind, ...(isDone && { output: result === 0 ? null : (result as number) }) }
  const input = { from: expected === 0 ? null : expected, to: value }
  return { ...base, kind: 'cas', input, ...(isDone && { output: result === 1 }) }
}

/**
 * Treats a list as a register that holds its last element. The elements are unique, so the longest read
 * determines the predecessor of each one, and its append becomes a cas. An append that no read has observed
 * must come after those.
 */
function fromList(operations: readonly Operation[]): RegisterOperation[] {
  let longest: readonly number[] = []
  for (const { result } of operations)
    if (typeof result !== 'number' && result.length > longest.length) longest = result
  const predecessors = new Map(longest.map((element, i) => [element, longest[i - 1] ?? null]))
  return operations.map((operation) => {
    const { kind, value, outcome, result } = operation
    const base = baseOf(operation)
    const isDone = outcome === 'done'
    if (kind === 'append') {
      const from = predecessors.get(value)
      if (from === undefined) return { ...base, kind: 'write', input: value }
      return { ...base, kind: 'cas', input: { from, to: value }, ...(isDone && { output: true }) }
    }
    if (!isDone) return { ...base, kind: 'read' }
    const list = result as readonly number[]
    const isPrefix = list.every((element, i) => element === longest[i])
    // No order explains any other list, so the checker gets a value that no operation has written.
    return { ...base, kind: 'read', output: isPrefix ? (list.at(-1) ?? null) : `[${list.join()}]` }
  })
}

function baseOf({ client, key, outcome, invoked, returned }: Operation): OperationBase {
  return {
    client,
    key: isList(key) ? `end of list ${key}` : `register ${key}`,
    invoked,
    returned: outcome === 'unknown' || outcome === 'open' ? null : returned,
    ...(outcome === 'failed' && { failed: true }),
  }
}
