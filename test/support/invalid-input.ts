/** Checks that invalid input throws and has no side effects, by comparing the node with a twin that never received it. */

import type { RaftError } from 'quorate'
import { expect } from 'vitest'
import { describeValue } from '../../src/core/errors.ts'
import { bytes } from './entries.ts'
import { message } from './messages.ts'
import { Solo, type SoloOptions } from './solo.ts'

/** Creates a node in each role, with a Ready pending. */
const nodeInRole = {
  follower: (options: SoloOptions = {}) => {
    const solo = new Solo(options)
    solo.step(message('MsgHeartbeat'))
    solo.node.step(message('MsgApp'))
    return solo
  },
  candidate: (options: SoloOptions = {}) => {
    const solo = new Solo(options)
    solo.node.campaign()
    return solo
  },
  leader: (options: SoloOptions = {}) => {
    const solo = new Solo({ learners: [4], ...options }).elect().acknowledge()
    solo.node.propose(bytes('pending'))
    solo.node.readIndex(bytes('pending'))
    return solo
  },
} as const

export type TestRole = 'follower' | 'candidate' | 'leader'

/** An invalid call and its expected error. */
export interface InvalidCall {
  readonly act: (solo: Solo) => unknown
  readonly error: new (...args: never[]) => RaftError
  readonly code: string
  /** A pattern that the error message must match. */
  readonly pattern: RegExp
  /** The invalid value, which the error message must include. */
  readonly value?: unknown
}

/** Asserts that the call throws the expected error and leaves the node unchanged. */
export function expectRejected(
  { act, error, code, pattern, ...rest }: InvalidCall,
  role: TestRole,
  options?: SoloOptions,
) {
  const [subject, twin] = [nodeInRole[role](options), nodeInRole[role](options)]
  const thrown = catchError(() => act(subject))

  expect(thrown).toBeInstanceOf(error)
  expect(thrown.code).toBe(code)
  expect(thrown.message).toMatch(pattern)
  if ('value' in rest) expect(thrown.message).toContain(describeValue(rest.value))
  expect(thrown.fix.length).toBeGreaterThan(10)
  expect(thrown.message.endsWith(thrown.fix)).toBe(true)

  expect(stateOf(subject)).toEqual(stateOf(twin))
  expect(catchError(() => act(subject)).message).toBe(thrown.message)
  expect(resume(subject)).toEqual(resume(twin))
}

/** Returns the error that `act` throws. */
export function catchError(act: () => unknown): RaftError {
  try {
    act()
  } catch (error) {
    return error as RaftError
  }
  throw new Error('expected the call to throw')
}

/** Returns the observable state of a node. */
function stateOf({ node, storage }: Solo) {
  return {
    status: node.status(),
    hasReady: node.hasReady(),
    hardState: storage.hardState(),
    log: [storage.firstIndex(), storage.lastIndex()],
  }
}

/** Processes the pending Ready, ticks three times and returns the results. */
function resume(solo: Solo) {
  const ready = solo.node.ready()
  solo.handleReady(ready)
  for (let i = 0; i < 3; i++) solo.node.tick()
  const next = solo.node.hasReady()
  return { ready, next, state: stateOf(solo), applied: solo.applied }
}
