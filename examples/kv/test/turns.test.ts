/** Requests that do not wait for answers: how much of them is read. The order is tested over HTTP. */

import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { Turns } from '../server/turns.ts'

const soon = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

test('while somebody waits for his turn no more is read, whoever asks for it, and then it goes on', async () => {
  const socket = new PassThrough().resume()
  const turns = new Turns()
  const answers: (() => void)[] = []
  const ask = (): void => {
    turns.take(socket, () => new Promise((resolve) => answers.push(() => resolve(true))))
  }
  ask()
  await soon()
  expect(socket.isPaused()).toBe(false)
  ask()
  ask()
  socket.resume()
  await soon()
  expect([socket.isPaused(), answers.length]).toEqual([true, 1])
  answers[0]!()
  await soon()
  expect([socket.isPaused(), answers.length]).toEqual([true, 2])
  answers[1]!()
  await soon()
  expect([socket.isPaused(), answers.length]).toEqual([false, 3])
})
