/**
 * Wing and Gong's backtracking search for a linearization, with Lowe's memoization. It repeatedly takes a
 * step that no remaining step must precede, and never revisits a configuration (the current state and the set
 * of steps taken).
 *
 * It prunes the search in four ways:
 * - Read-only steps are taken as soon as they apply, without branching.
 * - It does not leave a state that a remaining step needs, unless another step can restore it.
 * - Equivalent optional steps are taken oldest first.
 * - It stops once all remaining required steps are unconditional.
 */

import { TupleSet } from './memo.ts'
import { isReadOnly, type State, stateAfter, type Step } from './step.ts'

/** `found`: a linearization exists. `none`: there is none. `exhausted`: the budget ran out. */
export type SearchResult =
  | { readonly outcome: 'found'; readonly placements: number; readonly order: readonly Step[] }
  | { readonly outcome: 'none' | 'exhausted'; readonly placements: number }

/** A branch point, with the values to restore when backtracking. */
interface Choice {
  readonly entry: Entry
  readonly state: State
  readonly taken: number
  readonly nextDue: number
}

interface SearchContext {
  readonly pending: PendingList
  /** The required steps, sorted by deadline. */
  readonly byDeadline: readonly Entry[]
  /** Index in `byDeadline` of the first step not yet taken. */
  nextDue: number
  state: State
  /** Number of required steps not yet taken that apply only in some states. */
  conditionalLeft: number
  readonly taken: Entry[]
  readonly visited: TupleSet
  /** The current configuration: `nextDue`, the state id, and one bit per track. See {@link PendingList}. */
  readonly memoKey: Int32Array
}

/** Bounds the memo's memory, regardless of the budget. */
const maxMemoInts = 2 ** 25

/**
 * Searches for a linearization. Mutates the counters in the states, so the steps cannot be searched again.
 * @param budget - Maximum number of placements to try.
 */
export function search(steps: readonly Step[], initial: State, budget: number): SearchResult {
  const context = createContext(steps, initial)
  const choices: Choice[] = []
  let placements = 0
  takeReadOnly(context)
  let from = context.pending.head.next
  while (context.conditionalLeft > 0) {
    const entry = nextChoice(context, from)
    if (entry === null) {
      const last = choices.pop()
      if (last === undefined) return { outcome: 'none', placements }
      backtrack(context, last)
      from = last.entry.next
      continue
    }
    if (placements >= budget || context.visited.size * context.memoKey.length >= maxMemoInts)
      return { outcome: 'exhausted', placements }
    placements++
    const choice = { entry, state: context.state, taken: context.taken.length, nextDue: context.nextDue }
    if (advance(context, choice)) {
      choices.push(choice)
      from = context.pending.head.next
    } else {
      backtrack(context, choice)
      from = entry.next
    }
  }
  return { outcome: 'found', placements, order: orderOf(context) }
}

function createContext(steps: readonly Step[], initial: State): SearchContext {
  const pending = makePendingList(steps)
  const byDeadline = pending.entries.filter(({ step }) => step.required)
  byDeadline.sort((a, b) => a.step.deadline - b.step.deadline)
  let conditionalLeft = 0
  for (const { step } of pending.entries) {
    if (isConditional(step)) conditionalLeft++
    updateCounts(step, 1)
  }
  const width = 2 + Math.ceil(pending.tracks / 32)
  const [visited, memoKey] = [new TupleSet(width), new Int32Array(width)]
  return { pending, byDeadline, nextDue: 0, state: initial, conditionalLeft, taken: [], visited, memoKey }
}

/** Returns the next state-changing step, starting at `from`, that can be taken now. */
function nextChoice({ pending, byDeadline, nextDue, state }: SearchContext, from: Entry): Entry | null {
  // Steps invoked after the earliest remaining deadline cannot go next.
  const latest = byDeadline[nextDue]?.step.deadline ?? Infinity
  for (let entry = from; entry !== pending.tail && entry.step.invoked <= latest; entry = entry.next) {
    const isOldest = entry.older === null || entry.older.taken
    if (isOldest && !isReadOnly(entry.step) && stateAfter(entry.step, state) !== null) return entry
  }
  return null
}

/**
 * Takes a step and the read-only steps that it enables. Returns `false` at a dead end or a visited
 * configuration.
 */
function advance(context: SearchContext, { entry, state }: Choice): boolean {
  const { step } = entry
  context.state = stateAfter(step, state) ?? state
  take(context, entry)
  if (context.state !== state && state.consumers > 0 && state.producers === 0) return false
  takeReadOnly(context)
  context.memoKey[0] = context.nextDue
  context.memoKey[1] = context.state.id
  return context.visited.add(context.memoKey)
}

/** Takes all read-only steps that apply. Each can advance the deadline and so admit later ones. */
function takeReadOnly(context: SearchContext): void {
  const { pending, byDeadline, state } = context
  let entry = pending.head.next
  while (
    entry !== pending.tail &&
    entry.step.invoked <= (byDeadline[context.nextDue]?.step.deadline ?? Infinity)
  ) {
    const { next } = entry
    if (isReadOnly(entry.step) && stateAfter(entry.step, state) !== null) take(context, entry)
    entry = next
  }
}

function take(context: SearchContext, entry: Entry): void {
  removeEntry(entry)
  context.taken.push(entry)
  updateCounts(entry.step, -1)
  if (isConditional(entry.step)) context.conditionalLeft--
  toggleTrack(context, entry)
  while (context.byDeadline[context.nextDue]?.taken === true) context.nextDue++
}

function backtrack(context: SearchContext, choice: Choice): void {
  while (context.taken.length > choice.taken) {
    const entry = context.taken.pop() as Entry
    restoreEntry(entry)
    updateCounts(entry.step, 1)
    if (isConditional(entry.step)) context.conditionalLeft++
    toggleTrack(context, entry)
  }
  context.nextDue = choice.nextDue
  context.state = choice.state
}

function toggleTrack({ memoKey }: SearchContext, { track }: Entry): void {
  const word = 2 + (track >>> 5)
  memoKey[word] = (memoKey[word] as number) ^ (1 << (track & 31))
}

function updateCounts({ kind, from, to, required }: Step, delta: 1 | -1): void {
  if (required && from !== null && kind !== 'mismatch') from.consumers += delta
  if (to !== null) to.producers += delta
}

function isConditional({ kind, required }: Step): boolean {
  return required && kind !== 'write'
}

/** Returns the steps taken, followed by the remaining required steps in invocation order. */
function orderOf({ pending, taken }: SearchContext): Step[] {
  const order = taken.map(({ step }) => step)
  for (let entry = pending.head.next; entry !== pending.tail; entry = entry.next)
    if (entry.step.required) order.push(entry.step)
  return order
}

interface Entry {
  readonly step: Step
  readonly track: number
  /** An equivalent optional step that was invoked earlier and must be taken first. */
  readonly older: Entry | null
  taken: boolean
  prev: Entry
  next: Entry
}

/**
 * The steps not yet taken, as a doubly linked list in invocation order. `head` and `tail` are sentinels.
 *
 * Each step is assigned a track, such that steps on the same track never overlap in time. Let R be the
 * earliest deadline of a required step not yet taken. All steps due before R are taken, none invoked after R
 * is, and each track has at most one step that spans R. So R and the parity of the taken steps on each track
 * identify the taken set, with one bit per concurrent step regardless of the history's length.
 */
interface PendingList {
  readonly head: Entry
  readonly tail: Entry
  readonly entries: readonly Entry[]
  readonly tracks: number
}

function makePendingList(steps: readonly Step[]): PendingList {
  const sorted = [...steps].sort((a, b) => a.invoked - b.invoked)
  const tracks = assignTracks(sorted)
  const head = sentinel()
  const tail = sentinel()
  const entries: Entry[] = []
  const lastOptional = new Map<string, Entry>()
  let last = head
  head.next = tail
  for (const [i, step] of sorted.entries()) {
    const key = step.required ? null : equivalenceKey(step)
    const older = key === null ? null : (lastOptional.get(key) ?? null)
    const entry: Entry = {
      step,
      track: tracks.byStep[i] as number,
      older,
      taken: false,
      prev: last,
      next: tail,
    }
    if (key !== null) lastOptional.set(key, entry)
    last.next = entry
    entries.push(entry)
    last = entry
  }
  tail.prev = last
  return { head, tail, entries, tracks: tracks.count }
}

function removeEntry(entry: Entry): void {
  entry.taken = true
  entry.prev.next = entry.next
  entry.next.prev = entry.prev
}

/** Undoes the most recent `removeEntry`. */
function restoreEntry(entry: Entry): void {
  entry.taken = false
  entry.prev.next = entry
  entry.next.prev = entry
}

function sentinel(): Entry {
  const entry = { step: sentinelStep, track: 0, older: null, taken: true } as unknown as Entry
  entry.prev = entry
  entry.next = entry
  return entry
}

const sentinelStep: Partial<Step> = { kind: 'observe', invoked: Infinity }

function equivalenceKey({ kind, from, to }: Step): string {
  return `${kind} ${from?.id ?? ''} ${to?.id ?? ''}`
}

/** Assigns the fewest tracks possible by greedy interval coloring. `sorted` is in invocation order. */
function assignTracks(sorted: readonly Step[]): {
  readonly byStep: readonly number[]
  readonly count: number
} {
  const trackOf = new Map<Step, number>()
  const byDeadline = [...sorted].sort((a, b) => a.deadline - b.deadline)
  const free: number[] = []
  let endedCount = 0
  let trackCount = 0
  const byStep = sorted.map((step) => {
    // Free the tracks of the steps that ended before this one was invoked.
    for (
      let ended = byDeadline[endedCount];
      ended !== undefined && ended.deadline < step.invoked;
      ended = byDeadline[++endedCount]
    )
      free.push(trackOf.get(ended) as number)
    const track = free.pop() ?? trackCount++
    trackOf.set(step, track)
    return track
  })
  return { byStep, count: trackCount }
}
