/** Every call that waits can be given up by an AbortSignal. */

import type { CallOptions } from 'quorate'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

test('with a signal that is aborted already every call is refused, and nothing happens', async () => {
  cluster = await DriverCluster.start(1)
  const node = await cluster.leader()
  await node.barrier()
  const { lastIndex } = node.status()
  const options: CallOptions = { signal: AbortSignal.abort('no more') }

  const ends = await Promise.allSettled([
    node.propose({ add: 1, to: 'a' }, options),
    node.openSession(options),
    node.closeSession(1, options),
    node.read('a', options),
    node.read('a', { ...options, consistency: 'local' }),
    node.barrier(options),
    node.waitForApplied(1, options),
    node.waitForLeader(options),
    node.changeMembership({ add: 2, as: 'learner' }, options),
    node.transferLeadership(undefined, options),
    node.snapshot(options),
  ])

  for (const end of ends)
    expect(end).toMatchObject({ reason: { code: 'ERR_REFUSED', reason: 'aborted', cause: 'no more' } })
  expect(node.status().lastIndex).toBe(lastIndex)
})

test('a snapshot that is not waited for any more is finished all the same', async () => {
  cluster = await DriverCluster.start(1)
  const node = await cluster.leader()
  const { index, term } = await node.propose({ add: 1, to: 'a' })
  const taken = new Promise((resolve) => node.once('snapshotTaken', resolve))
  const patience = new AbortController()

  const taking = node.snapshot({ signal: patience.signal })
  patience.abort()

  await expect(taking).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
  expect(await taken).toMatchObject({ index })
  expect(await node.snapshot()).toEqual({ index, term })
})
