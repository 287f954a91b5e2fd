/** What the driver uses more than once, to spare the collector: nobody may notice it. */

import fc from 'fast-check'
import type { Transport } from 'quorate'
import { expect, test } from 'vitest'
import { Calls } from '../../src/node/call.ts'
import { sealCommand, unseal } from '../../src/node/envelope.ts'
import { Proposals } from '../../src/node/proposals.ts'

test('commands that share memory stay what they were, whatever is sealed behind them', () => {
  fc.assert(
    fc.property(fc.array(fc.nat(3000), { maxLength: 30 }), (lengths) => {
      const commands = lengths.map((length, at) => Buffer.alloc(length, at + 1))
      const read = commands.map((command) => sealCommand(command, null)).map(unseal)
      return read.every((one, at) => one.type === 'command' && commands[at]!.equals(one.command))
    }),
  )
})

test('who waits for an entry far ahead is told, however many are applied before it', () => {
  const proposals = new Proposals<number>()
  const told: unknown[] = []
  proposals.await(2000, 1, (fate) => told.push(fate))
  for (let index = 1; index <= 2000; index++) proposals.applied(index, 1, index)
  expect(told).toEqual([2000])
})

/** Calls at time 10, whose questions are answered at once, and the signal of each. */
function asking() {
  const signals: AbortSignal[] = []
  const request: Transport['request'] = (_, question, signal) => {
    signals.push(signal!)
    return Promise.resolve(question)
  }
  const calls = new Calls(() => 10, 1000)
  const ask = (deadline: number) => calls.ask({ request } as Transport, 2, new Uint8Array(), deadline)
  return { calls, signals, ask }
}

test('a question that is given up ends none beside it, and none behind it', async () => {
  const { calls, signals, ask } = asking()
  await ask(20)
  const both = Promise.all([ask(5), ask(20)])
  calls.expire()
  await both
  await Promise.all([ask(20), ask(20)])
  expect(signals.slice(1).map(({ aborted }) => aborted)).toEqual([true, false, false, false])
})

test('no signal serves so many questions that listeners left on it would pile up', async () => {
  const { signals, ask } = asking()
  for (let i = 0; i < 50; i++) await Promise.all([ask(20), ask(20)])
  const uses = signals.map((signal) => signals.filter((other) => other === signal).length)
  expect(Math.max(...uses)).toBe(8)
})
