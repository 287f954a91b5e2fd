/** Follows "Recovering from a lost quorum" in docs/guide/raw-membership.md. */

import { rmSync } from 'node:fs'
import { inspectLog, recoverCluster } from 'quorate-raft/node'
import { expect, test } from 'vitest'
import { bundleProgram } from '../../../test/support/bundle.ts'
import { openStorage } from '../storage.ts'
import { pollOptions, startCluster } from './cluster.ts'

const program = bundleProgram(new URL('../main.ts', import.meta.url))

test('the survivor of a lost quorum keeps its data, and accepts a new node', async () => {
  const { nodes, run, directory, address, send, status, leader } = await startCluster(program, [1, 2, 3])
  const statusOf = async (...args: Parameters<typeof send>) => (await send(...args)).status
  await expect.poll(() => statusOf(2, 'PUT', '/keys/color', 'blue'), pollOptions).toBe(204)
  const before = await status(2)

  // Steps 1 to 4.
  await nodes.killAll()
  const { storage } = await openStorage(2, directory(2))
  const { lastTerm, lastIndex } = await inspectLog({ storage })
  expect(lastTerm).toBeGreaterThanOrEqual(before.term)
  expect(lastIndex).toBeGreaterThanOrEqual(before.applied)
  await recoverCluster({ storage, id: 2, acceptDataLoss: true })
  await storage.close()
  for (const id of [1, 3]) rmSync(directory(id), { recursive: true })

  // Step 5.
  nodes.start(2)
  await leader()
  expect((await status(2)).confState).toMatchObject({ voters: [2], votersOutgoing: [] })
  for (const id of [1, 3]) expect(await statusOf(2, 'DELETE', `/members/${id}`)).toBe(204)

  // Step 6.
  expect(await run('init', 4, ...[1, 2, 3].map(address)).exited).toBe(0)
  nodes.start(4)
  expect(await statusOf(2, 'PUT', '/members/4', address(4))).toBe(204)
  await expect.poll(() => statusOf(2, 'PUT', '/voters/4'), pollOptions).toBe(204)

  await leader()
  await expect
    .poll(() => send(4, 'POST', '/keys/color', 'red'), pollOptions)
    .toEqual({ status: 200, text: 'blue' })
  expect((await status(4)).confState.voters).toEqual([2, 4])
})
