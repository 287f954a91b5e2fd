/** The ports that the tests of connections use: they run side by side, and other programs do too. */

import { expect, test, vi } from 'vitest'
import { freePorts } from '../../support/tcp-network.ts'

test('a port is given out once, also while nobody listens on it yet', async () => {
  const [first = 0] = await freePorts(1)
  const draw = vi.spyOn(Math, 'random').mockReturnValueOnce((first + 0.5 - 12_000) / 20_000)
  const [second] = await freePorts(1)
  draw.mockRestore()

  expect(second).not.toBe(first)
})
