/** A call to the system for each message would cost more than all else that is done with it. */

import { Socket } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { beat, until } from '../../support/recorder.ts'
import { pair } from './nodes.ts'

test('what is sent in one turn, call by call, leaves in one write', async () => {
  const [one, other] = await pair()
  one.transport.send([beat(1, 2, 1)])
  await until(() => other.recorder.beats.includes(1), 'a connection')
  const write = vi.spyOn(Socket.prototype, 'write')
  onTestFinished(() => write.mockRestore())
  for (let i = 2; i <= 50; i++) one.transport.send([beat(1, 2, i)])
  // Before any timer, so that no ping is counted.
  await new Promise((resolve) => process.nextTick(resolve))
  expect(write).toHaveBeenCalledTimes(1)
  await until(() => other.recorder.beats.length === 50, 'all of them')
})
