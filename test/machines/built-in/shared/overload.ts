import { defineMachine, type Machines } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { withInternals } from '../../../../src/cluster/api/internals.ts'
import { outcomeOf } from '../../../cluster/helpers.ts'
import type { NodeCluster } from '../../../support/node-cluster.ts'
import { shortTimeouts, start } from '../../cluster.ts'

export const overloadOptions = {
  ...shortTimeouts,
  ...withInternals({ limits: { maxBacklogMs: 200, minWindow: 8 } }),
}

/** Returns a machine of whose commands the leader evaluates 50 per second. */
export function slowMachine(cluster: NodeCluster) {
  return defineMachine({
    state: () => ({}),
    commands: { work: () => cluster.host(1).clock.advance(20) },
  })
}

/** Like `start`, with a further machine `slow`. */
export function startSlow<M extends Machines>(cluster: NodeCluster, machines: M) {
  return start(cluster, { ...machines, slow: slowMachine(cluster) }, overloadOptions)
}

/** Offers four times as many commands as the leader can evaluate, for four seconds. */
export async function overload(cluster: NodeCluster, slow: { work(): Promise<unknown> }): Promise<void> {
  let refused = 0
  for (let i = 0; i < 800; i++) {
    void outcomeOf(slow.work()).then((outcome) => (refused += Number(outcome === 'overloaded')))
    if (i % 10 === 9) await cluster.sleep(50)
  }
  // Otherwise a test would pass without any overload.
  expect(refused).toBeGreaterThan(0)
}
