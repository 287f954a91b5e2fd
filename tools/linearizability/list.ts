/** The append-only list model. Every read reveals the order of all appends that it observes. */

import type { AppendOperation, Operation, ReadListOperation, Value } from './history.ts'
import { zoneOf, type Group, type Span } from './zones.ts'
import { deadlineOf, type State, stateFactory, type Step, type StepKind } from './step.ts'

type CompletedRead = ReadListOperation & { readonly output: readonly Value[] }

export interface ListHistory {
  readonly reads: readonly CompletedRead[]
  /** Appends that completed or were observed. */
  readonly appends: readonly AppendOperation[]
  /** Whether all appended values are distinct. */
  readonly unique: boolean
}

/** Drops failed operations, pending reads, and pending appends that no read observed. */
export function toListHistory(operations: readonly Operation[]): ListHistory {
  const effective = operations.filter(({ failed }) => failed !== true)
  const reads = effective.filter(
    (op): op is CompletedRead => op.kind === 'read-list' && op.output !== undefined,
  )
  const longest = longestOf(reads)
  const seen = new Set<Value>(longest)
  // A prefix of the longest read adds no new values.
  for (const { output } of reads) if (!isPrefix(output, longest)) for (const value of output) seen.add(value)
  const appends = effective.filter(
    (op): op is AppendOperation => op.kind === 'append' && (op.returned !== null || seen.has(op.input)),
  )
  return { reads, appends, unique: new Set(appends.map(({ input }) => input)).size === appends.length }
}

/** Decides linearizability for a list of unique values, where the longest read fixes the order. */
export function listOrderExists({ reads, appends }: ListHistory): boolean {
  const longest = longestOf(reads)
  const rest = new Map(appends.map((append) => [append.input, append]))
  const chain: { readonly writer: Span | null; readonly readers: Span[] }[] = [{ writer: null, readers: [] }]
  for (const value of longest) {
    const append = rest.get(value)
    if (append === undefined) return false // never appended, or a duplicate
    rest.delete(value)
    chain.push({ writer: spanOf(append), readers: [] })
  }
  for (const read of reads) {
    if (!isPrefix(read.output, longest)) return false
    chain[read.output.length]?.readers.push(spanOf(read))
  }
  // Unobserved appends come last, in any order.
  const unseen: Group = { writer: null, readers: [...rest.values()].map(spanOf) }
  return zoneOf([...chain, unseen]) !== null
}

/**
 * Converts the operations to search steps. Returns `null` if a read contains a value too early or too often.
 */
export function compileList({
  reads,
  appends,
}: ListHistory): { readonly steps: Step[]; readonly initial: State } | null {
  const makeState = stateFactory()
  const initial = makeState(new Map())
  const steps = reads.map((read) => {
    let state = initial
    for (const value of read.output) {
      const next: State = state.next?.get(value) ?? makeState(new Map())
      state.next?.set(value, next)
      state = next
    }
    return makeStep('observe', read, state)
  })
  const appendsByValue = new Map<Value, Step[]>()
  for (const append of appends) {
    const step = makeStep('append', append, null)
    steps.push(step)
    const existing = appendsByValue.get(append.input)
    if (existing === undefined) appendsByValue.set(append.input, [step])
    else existing.push(step)
  }
  for (const read of reads) if (!tightenDeadlines(read, appendsByValue)) return null
  return { steps, initial }
}

/**
 * If a value in this read has only one append, requires that append to take effect before the read returned.
 * Returns `false` if too few appends had been invoked to explain the read.
 */
function tightenDeadlines(
  { output, returned }: CompletedRead,
  appendsByValue: ReadonlyMap<Value, readonly Step[]>,
): boolean {
  const counts = new Map<Value, number>()
  for (const value of output) counts.set(value, (counts.get(value) ?? 0) + 1)
  for (const [value, count] of counts) {
    const steps = appendsByValue.get(value) ?? []
    const invokedInTime = steps.filter(({ invoked }) => invoked <= (returned as number))
    if (invokedInTime.length < count) return false
    const [only] = steps
    if (only === undefined || steps.length > 1) continue
    only.required = true
    only.deadline = Math.min(only.deadline, returned as number)
  }
  return true
}

function makeStep(kind: StepKind, operation: Operation, from: State | null): Step {
  const { invoked, returned } = operation
  return {
    kind,
    operation,
    invoked,
    deadline: deadlineOf(operation),
    required: returned !== null,
    from,
    to: null,
  }
}

function spanOf(operation: Operation): Span {
  return { invoked: operation.invoked, deadline: deadlineOf(operation) }
}

function longestOf(reads: readonly CompletedRead[]): readonly Value[] {
  let longest: readonly Value[] = []
  for (const { output } of reads) if (output.length > longest.length) longest = output
  return longest
}

function isPrefix(prefix: readonly Value[], list: readonly Value[]): boolean {
  return prefix.every((value, i) => value === list[i])
}
