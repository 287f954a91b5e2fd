import { MemNetwork, MemStorage, MemTransport } from 'quorate-raft'
import { RaftNode } from 'quorate-raft/cluster'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../src/common/time/clock.ts'
import { fill } from '../cluster/helpers.ts'
import { ListMachine } from '../support/node-cluster.ts'

test('with the system clock, the event loop runs between slow commands', async () => {
  const stateMachine = new ListMachine()
  const transport = new MemTransport(new MemNetwork())
  const options = { id: 1, bootstrap: { voters: [1] }, timeoutMs: Infinity }
  const node = await RaftNode.start({ ...options, stateMachine, transport, storage: new MemStorage() })
  onTestFinished(() => node.stop())
  let turns = 0
  stateMachine.apply = () => {
    // Longer than a time slice. A loaded machine only makes it longer.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6)
    setImmediate(() => turns++)
    return turns
  }
  const applied = (await fill(node, 20)) as { result: number }[]
  expect(new Set(applied.map(({ result }) => result)).size).toBeGreaterThanOrEqual(10)
})

test('a timer with an infinite delay does not fire at once', async () => {
  let hasFired = false
  const cancel = systemClock.setTimer(Infinity, () => (hasFired = true))
  await new Promise<void>((resolve) => systemClock.setTimer(5, resolve))
  cancel()
  expect(hasFired).toBe(false)
})
