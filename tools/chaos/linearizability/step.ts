/** The input of the search: the operations on one key, as transitions between states. */

import type { Operation } from './history.ts'

/** The value of a register. States are interned, so they are compared by reference. */
export interface State {
  /** Unique among the states of a key. */
  readonly id: number
  /** Number of remaining required steps that apply only in this state. */
  consumers: number
  /** Number of remaining steps that produce this state. */
  producers: number
}

/**
 * - `observe` requires the state `from`.
 * - `mismatch` requires any state except `from`.
 * - `write` moves to `to`.
 * - `exchange` moves from `from` to `to`.
 */
export type StepKind = 'observe' | 'mismatch' | 'write' | 'exchange'

export interface Step {
  readonly kind: StepKind
  readonly operation: Operation
  /** The earliest time at which the step can take effect. */
  readonly invoked: number
  /** The latest such time; `Infinity` unless the step is required. */
  deadline: number
  /** `false` for a pending operation that may never take effect. */
  required: boolean
  readonly from: State | null
  readonly to: State | null
}

/** Returns a function that creates states with consecutive ids. */
export function stateFactory(): () => State {
  let count = 0
  return () => ({ id: count++, consumers: 0, producers: 0 })
}

export function isReadOnly(step: Step): boolean {
  return step.kind === 'observe' || step.kind === 'mismatch'
}

/** Returns the state after the step, or `null` if the step does not apply in `state`. */
export function stateAfter(step: Step, state: State): State | null {
  switch (step.kind) {
    case 'observe':
      return state === step.from ? state : null
    case 'mismatch':
      return state === step.from ? null : state
    case 'write':
      return step.to
    case 'exchange':
      return state === step.from ? step.to : null
  }
}

export function deadlineOf(operation: Operation): number {
  return operation.returned ?? Infinity
}
