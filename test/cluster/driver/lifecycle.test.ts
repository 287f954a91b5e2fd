import { expect, test, vi } from 'vitest'
import { InvariantError } from '../../../src/base/errors.ts'
import { Lifecycle } from '../../../src/cluster/runtime/lifecycle.ts'
import type { StartState } from '../../../src/cluster/runtime/states.ts'

function after(...states: StartState[]): Lifecycle {
  const lifecycle = new Lifecycle({ id: 1, name: 'a', log: () => true })
  for (const state of states) lifecycle.enter(state)
  return lifecycle
}

test.each<[string, StartState[], StartState]>([
  ['takes part before it has loaded its state', ['joining'], 'catching-up'],
  ['bootstraps after it has begun to join', ['bootstrapping', 'joining'], 'bootstrapping'],
  ['takes a new id after it has found its cluster', ['joining', 'loading'], 'joining'],
  ['gets a second core', ['loading', 'catching-up'], 'catching-up'],
])('it is an invariant failure if a node %s', (_, states, next) => {
  const lifecycle = after(...states)
  expect(() => lifecycle.enter(next)).toThrow(InvariantError)
  expect(lifecycle.state).toBe(states.at(-1))
})

test('a node becomes active once, and stays so after it has stopped', () => {
  const lifecycle = after('bootstrapping', 'joining', 'joining', 'loading')
  const onCoreNeeded = vi.fn<() => void>()
  lifecycle.onCoreNeeded(onCoreNeeded)
  lifecycle.start()
  expect(lifecycle.hasCore).toBe(false)
  for (const state of ['catching-up', 'awaiting-vote', 'started'] as const) lifecycle.enter(state)
  lifecycle.announceStop()
  expect([lifecycle.isServing, lifecycle.departure]).toEqual([true, 'stopping'])
  lifecycle.stop({ reason: 'stopped', message: 'the node stopped' })
  expect([lifecycle.hasCore, onCoreNeeded.mock.calls.length]).toEqual([true, 1])
  expect(() => lifecycle.start()).toThrow(InvariantError)
})
