/** Generates linearizable histories by running random concurrent clients against real registers. */

import { seededRandom, type Random } from 'quorate-raft'
import type { Operation, Value } from '../index.ts'

export interface HistoryOptions {
  readonly seed: number
  readonly operations: number
  readonly clients: number
  readonly keys: number
  /** Fraction of operations that never get a response. Some of them take effect. */
  readonly pendingRate: number
  /** Fraction of operations that fail without effect. */
  readonly failureRate: number
  /** Fraction of operations that are cas. */
  readonly cas: number
  /** Fraction of cas operations that expect a random value instead of the current one. */
  readonly mismatchRate: number
  /** Number of distinct values; `Infinity` makes every written value unique. */
  readonly values: number
}

const defaults: HistoryOptions = {
  seed: 1,
  operations: 200,
  clients: 8,
  keys: 4,
  pendingRate: 0.05,
  failureRate: 0.05,
  cas: 0.2,
  mismatchRate: 0.3,
  values: Infinity,
}

export type MutableOperation = { -readonly [Name in keyof Operation]: Operation[Name] } & {
  input?: unknown
  output?: unknown
}

interface Client {
  id: number
  op: MutableOperation | null
  outcome: 'completed' | 'failed' | 'response-lost' | 'request-lost'
  isApplied: boolean
}

interface GeneratorState {
  readonly options: HistoryOptions
  readonly random: Random
  readonly objects: Map<string, Value>
  readonly history: MutableOperation[]
  /** Abandoned operations that will take effect later. */
  readonly late: MutableOperation[]
  nextClientId: number
  clock: number
  next: number
}

/** Generates a history in which all timestamps are distinct. */
export function generate(overrides: Partial<HistoryOptions> = {}): readonly Operation[] {
  return generateMutable(overrides) as unknown as Operation[]
}

export function generateMutable(overrides: Partial<HistoryOptions>): MutableOperation[] {
  const options = { ...defaults, ...overrides }
  const random = seededRandom(options.seed)
  const state: GeneratorState = {
    options,
    random,
    objects: new Map(),
    history: [],
    late: [],
    nextClientId: 0,
    clock: 0,
    next: 0,
  }
  const clients: Client[] = Array.from({ length: options.clients }, () => ({
    id: state.nextClientId++,
    op: null,
    outcome: 'completed',
    isApplied: false,
  }))
  while (state.history.length < options.operations) {
    advance(state, pick(random, clients))
    if (random() < 0.05 && state.late.length > 0) apply(state, state.late.pop()!, 'response-lost')
  }
  for (const client of clients) while (client.op !== null) advance(state, client)
  return state.history
}

function advance(state: GeneratorState, client: Client): void {
  const { random, options, history } = state
  const now = state.clock++
  if (client.op === null) {
    client.op = randomOperation(state, client.id, now)
    history.push(client.op)
    client.isApplied = false
    const chance = random()
    if (chance < options.pendingRate) client.outcome = random() < 0.5 ? 'response-lost' : 'request-lost'
    else client.outcome = chance < options.pendingRate + options.failureRate ? 'failed' : 'completed'
  } else if (!client.isApplied) {
    if (client.outcome === 'completed' || client.outcome === 'response-lost')
      apply(state, client.op, client.outcome)
    client.isApplied = true
  } else {
    if (client.outcome === 'completed' || client.outcome === 'failed') client.op.returned = now
    else client.id = state.nextClientId++
    if (client.outcome === 'request-lost' && random() < 0.5) state.late.push(client.op)
    if (client.outcome === 'failed') client.op.failed = true
    client.op = null
  }
}

function randomOperation(state: GeneratorState, client: number, invoked: number): MutableOperation {
  const { random, options, objects } = state
  const key = `register-${Math.floor(random() * options.keys)}`
  const base = { client, key, invoked, returned: null }
  const chance = random()
  if (chance < options.cas) {
    const current = objects.get(key) ?? null
    const from = random() < options.mismatchRate ? nextValue(state) : current
    return { ...base, kind: 'cas', input: { from, to: nextValue(state) } }
  }
  return random() < 0.5 ? { ...base, kind: 'write', input: nextValue(state) } : { ...base, kind: 'read' }
}

function nextValue(state: GeneratorState): Value {
  const { values } = state.options
  return values === Infinity ? state.next++ : Math.floor(state.random() * values)
}

function apply({ objects }: GeneratorState, op: MutableOperation, outcome: Client['outcome']): void {
  const current = objects.get(op.key) ?? null
  let output: unknown
  if (op.kind === 'read') output = current
  else if (op.kind === 'write') objects.set(op.key, op.input as Value)
  else {
    const { from, to } = op.input as { from: Value; to: Value }
    output = current === from
    if (current === from) objects.set(op.key, to)
  }
  if (outcome === 'completed' && output !== undefined) op.output = output
}

export function pick<Item>(random: Random, items: readonly Item[]): Item {
  return items[Math.floor(random() * items.length)]!
}
