/** The register model: read, write and compare-and-set. All pruning here preserves the verdict. */

import type { CasOperation, Operation, Value, WriteOperation } from './history.ts'
import { deadlineOf, type State, stateFactory, type Step, type StepKind } from './step.ts'
import { type Zone, zoneOf, canBeOrdered, type Group } from './zones.ts'

export interface CompiledRegister {
  readonly steps: readonly Step[]
  readonly initial: State
  /** Set if a value was observed before any operation could have written it. */
  readonly impossible: boolean
}

/** A write or cas without a response. */
type PendingWrite = WriteOperation | CasOperation

/**
 * Drops failed operations, pending reads, and pending writes whose value was never observed.
 * @param keepUnseen - Keeps the unobserved writes that could explain a cas mismatch.
 */
export function relevantOperations(operations: readonly Operation[], keepUnseen: boolean): Operation[] {
  const seen = new Map<Value, number>()
  const countObserver = (value: Value, delta: 1 | -1): void =>
    void seen.set(value, (seen.get(value) ?? 0) + delta)
  const mismatches: CasOperation[] = []
  let pending: PendingWrite[] = []
  for (const operation of operations) {
    if (operation.failed === true) continue
    if (operation.returned === null) {
      if (operation.kind === 'write' || isMutatingCas(operation)) pending.push(operation as PendingWrite)
      if (isMutatingCas(operation)) countObserver((operation as CasOperation).input.from, 1)
    } else if (operation.kind === 'read') countObserver(operation.output as Value, 1)
    else if (operation.kind === 'cas' && operation.output === true) countObserver(operation.input.from, 1)
    else if (operation.kind === 'cas') mismatches.push(operation)
  }
  const isSeen = (operation: PendingWrite): boolean => (seen.get(targetOf(operation)) ?? 0) > 0
  const needed = keepUnseen ? writesExplainingMismatches(pending, isSeen, mismatches) : new Set<Operation>()
  // Dropping a cas removes an observer of its `from` value, so repeat until nothing changes.
  for (let before = -1; before !== pending.length;) {
    before = pending.length
    pending = pending.filter((operation) => {
      if (isSeen(operation) || needed.has(operation)) return true
      if (operation.kind === 'cas') countObserver(operation.input.from, -1)
      return false
    })
  }
  const kept = new Set<Operation>(pending)
  return operations.filter((op) => op.failed !== true && (op.returned !== null || kept.has(op)))
}

/**
 * Returns the pending writes that could have caused a cas mismatch. Among unobserved writes that no cas can
 * tell apart, one per mismatch is enough. The earliest are kept, because they fit wherever later ones do.
 */
function writesExplainingMismatches(
  pending: readonly PendingWrite[],
  isSeen: (operation: PendingWrite) => boolean,
  mismatches: readonly CasOperation[],
): ReadonlySet<Operation> {
  const last = mismatches.reduce((latest, op) => Math.max(latest, deadlineOf(op)), -Infinity)
  const mismatchedValues = new Set(mismatches.map(({ input }) => input.from))
  const counts = new Map<Value | undefined, number>()
  const inTime = pending.filter(({ invoked }) => invoked <= last)
  const needed = inTime
    .sort((a, b) => a.invoked - b.invoked)
    .filter((operation) => {
      if (operation.kind === 'cas' || isSeen(operation)) return true
      const equivalenceClass = mismatchedValues.has(operation.input) ? operation.input : undefined
      const count = (counts.get(equivalenceClass) ?? 0) + 1
      counts.set(equivalenceClass, count)
      return count <= mismatches.length
    })
  return new Set(needed)
}

/** Converts the operations to search steps. */
export function compileRegister(operations: readonly Operation[]): CompiledRegister {
  const makeState = stateFactory()
  const initial = makeState()
  const unseen = makeState()
  const states = new Map<Value, State>([[null, initial]])
  for (const operation of operations) {
    const value = testedValue(operation)
    if (value !== undefined && !states.has(value)) states.set(value, makeState())
  }
  // Values that no operation tests for share one state.
  const stateOf = (value: Value): State => states.get(value) ?? unseen
  const steps = operations.map((operation) => makeStep(operation, stateOf))
  return { steps, initial, impossible: !tightenDeadlines(steps, initial) }
}

function makeStep(operation: Operation, stateOf: (value: Value) => State): Step {
  const step = (kind: StepKind, from: State | null, to: State | null): Step => {
    const { invoked, returned } = operation
    return {
      kind,
      operation,
      invoked,
      deadline: deadlineOf(operation),
      required: returned !== null,
      from,
      to,
    }
  }
  if (operation.kind === 'write') return step('write', null, stateOf(operation.input))
  if (operation.kind === 'cas') {
    const from = stateOf(operation.input.from)
    if (operation.output === false) return step('mismatch', from, null)
    const to = stateOf(operation.input.to)
    return from === to ? step('observe', from, null) : step('exchange', from, to)
  }
  return step('observe', stateOf(testedValue(operation) ?? null), null)
}

/**
 * If an observed value has only one writer, requires that writer to take effect before the earliest deadline
 * of its observers. Returns `false` if that is impossible.
 */
function tightenDeadlines(steps: readonly Step[], initial: State): boolean {
  const sources = new Map<State, Step | 'many'>()
  for (const step of steps) if (step.to !== null) sources.set(step.to, sources.has(step.to) ? 'many' : step)
  // A worklist, because a cas with a tightened deadline is itself an observer.
  const worklist = steps.filter(
    ({ kind, required }) => required && (kind === 'observe' || kind === 'exchange'),
  )
  for (let step = worklist.pop(); step !== undefined; step = worklist.pop()) {
    const source = sources.get(step.from as State)
    if (step.from === initial || source === 'many') continue
    if (source === undefined) return false
    const isTightened = !source.required || source.deadline > step.deadline
    source.required = true
    source.deadline = Math.min(source.deadline, step.deadline)
    if (source.deadline < source.invoked) return false
    if (isTightened && source.kind === 'exchange') worklist.push(source)
  }
  return true
}

/** Returns the value that a read observed or that a cas compared against. */
function testedValue(operation: Operation): Value | undefined {
  if (operation.kind === 'read') return operation.output
  return operation.kind === 'cas' ? operation.input.from : undefined
}

function targetOf(operation: PendingWrite): Value {
  return operation.kind === 'cas' ? operation.input.to : operation.input
}

function isMutatingCas(operation: Operation): boolean {
  return operation.kind === 'cas' && operation.input.from !== operation.input.to
}

/** The steps that observed a state, and the cas that replaced it. */
interface StateUse {
  readonly readers: Step[]
  exchange: Step | null
}

/**
 * Decides linearizability with the zone algorithm, ignoring `mismatch` steps. Returns `null` if a search is
 * needed, because a step is optional or an observed value has several writers.
 */
export function registerOrderExists(steps: readonly Step[], initial: State): boolean | null {
  const sources = new Map<State, number>([[initial, 1]])
  for (const { to, required } of steps) {
    if (!required) return null
    if (to !== null) sources.set(to, (sources.get(to) ?? 0) + 1)
  }
  const uses = new Map<State, StateUse>()
  for (const step of steps) {
    if (step.from === null || step.kind === 'mismatch') continue
    if ((sources.get(step.from) ?? 0) > 1) return null
    const use = uses.get(step.from) ?? { readers: [], exchange: null }
    uses.set(step.from, use)
    if (step.kind === 'observe') use.readers.push(step)
    else use.exchange = step
  }
  return chainsCanBeOrdered(steps, initial, uses)
}

/** Builds one chain per write, followed by the cas steps that continue from it, and orders the chains. */
function chainsCanBeOrdered(
  steps: readonly Step[],
  initial: State,
  uses: ReadonlyMap<State, StateUse>,
): boolean {
  const zones: Zone[] = []
  let exchanges = 0
  const addChain = (first: Step | null): boolean => {
    const chain: Group[] = []
    for (let writer = first, state = first?.to ?? initial; ;) {
      const use = uses.get(state)
      chain.push({ writer, readers: use?.readers ?? [] })
      if (use === undefined || use.exchange === null) break
      exchanges++
      writer = use.exchange
      state = writer.to as State
    }
    const zone = zoneOf(chain)
    if (zone !== null) zones.push(zone)
    return zone !== null
  }
  if (!addChain(null)) return false
  for (const step of steps) if (step.kind === 'write' && !addChain(step)) return false
  // A cas outside every chain is a violation: it is in a cycle, or another cas consumed the same value.
  return exchanges === steps.filter(({ kind }) => kind === 'exchange').length && canBeOrdered(zones)
}
