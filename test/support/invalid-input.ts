/**
 * Checks that invalid input throws and has no side effects, by comparing the node with an identical control
 * node.
 */

import { deepStrictEqual } from 'node:assert/strict'
import type { RaftError } from 'quorate-raft'
import { expect } from 'vitest'
import { describeValue } from '../../src/base/errors.ts'
import { bytes } from './entries.ts'
import { message } from './messages.ts'
import { TestNode, type TestNodeOptions } from './test-node.ts'

/** Creates a node in each role, with work waiting for the next Ready. */
const nodeInRole = {
  follower: (options: TestNodeOptions = {}) => {
    const testNode = new TestNode(options)
    testNode.step(message('MsgHeartbeat'))
    testNode.node.step(message('MsgApp'))
    return testNode
  },
  candidate: (options: TestNodeOptions = {}) => {
    const testNode = new TestNode(options)
    testNode.node.campaign()
    return testNode
  },
  leader: (options: TestNodeOptions = {}) => {
    const testNode = new TestNode({ learners: [4], ...options }).elect().acknowledge()
    testNode.node.propose(bytes('pending'))
    testNode.node.readIndex(bytes('pending'))
    return testNode
  },
} as const

export type TestRole = 'follower' | 'candidate' | 'leader'

/** An invalid call and its expected error. */
export interface InvalidCall {
  readonly act: (testNode: TestNode) => unknown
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
  options?: TestNodeOptions,
) {
  const [subject, control] = [nodeInRole[role](options), nodeInRole[role](options)]
  const thrown = catchError(() => act(subject))

  expect(thrown).toBeInstanceOf(error)
  expect(thrown.code).toBe(code)
  expect(thrown.message).toMatch(pattern)
  if ('value' in rest) expect(thrown.message).toContain(describeValue(rest.value))
  expect(thrown.fix.length).toBeGreaterThan(10)
  expect(thrown.message.endsWith(thrown.fix)).toBe(true)

  // This runs thousands of times, and node:assert compares much faster than `expect`.
  deepStrictEqual(stateOf(subject), stateOf(control))
  expect(catchError(() => act(subject)).message).toBe(thrown.message)
  deepStrictEqual(runAfterRejection(subject), runAfterRejection(control))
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
function stateOf({ node, storage }: TestNode) {
  return {
    status: node.status(),
    hasReady: node.hasReady(),
    hardState: storage.hardState(),
    log: [storage.firstIndex(), storage.lastIndex()],
  }
}

/** Processes the next Ready, ticks three times and returns the results. */
function runAfterRejection(testNode: TestNode) {
  const ready = testNode.node.ready()
  testNode.handleReady(ready)
  for (let i = 0; i < 3; i++) testNode.node.tick()
  const hasReady = testNode.node.hasReady()
  return { ready, hasReady, state: stateOf(testNode), applied: testNode.applied }
}
