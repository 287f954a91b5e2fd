import { expect, test } from 'vitest'
import { Outbox } from '../../../src/core/raft/outbox.ts'
import { message } from '../../support/messages.ts'

test('messages are taken out once, each queue in the order they were said', () => {
  const outbox = new Outbox(false)
  expect(outbox.isEmpty).toBe(true)
  const [first, second, promise] = [message('MsgProp'), message('MsgReadIndex'), message('MsgVoteResp')]
  outbox.send(first)
  outbox.sendAfterPersist(promise)
  outbox.send(second)

  expect(outbox.isEmpty).toBe(false)
  expect(outbox.takeNow()).toEqual([first, second])
  expect(outbox.isEmpty).toBe(false)
  expect(outbox.takeAfterPersist()).toEqual([promise])
  expect(outbox.isEmpty).toBe(true)
  expect([outbox.takeNow(), outbox.takeAfterPersist()]).toEqual([[], []])
})

test('what a node answers to itself waits for the write too, and goes nowhere', () => {
  const outbox = new Outbox(false)
  const own = message('MsgVoteResp', { from: 1, to: 1 })
  outbox.sendAfterPersist(own)

  expect(outbox.isEmpty).toBe(false)
  expect([outbox.takeNow(), outbox.takeAfterPersist()]).toEqual([[], []])
  expect(outbox.takeToSelf()).toEqual([own])
  expect(outbox.isEmpty).toBe(true)
})

test('with asynchronous writes all that waits for one keeps its order, whomever it is for (found by differential, seed 77000108)', () => {
  const outbox = new Outbox(true)
  const said = [message('MsgAppResp', { from: 2, to: 1 }), message('MsgVoteResp', { from: 2, to: 2 })]
  for (const promise of said) outbox.sendAfterPersist(promise)
  expect(outbox.takeAfterPersist()).toEqual(said)
  expect(outbox.isEmpty).toBe(true)
})

test('what was taken stays as it is, whatever is sent later, and however much', () => {
  const outbox = new Outbox(false)
  const sent = Array.from({ length: 3000 }, (_, i) => message('MsgHeartbeat', { from: 1, to: 2 + i }))
  const taken = [0, 2, 1, 2000, 3, 0, 994].map((count, round, counts) => {
    const from = counts.slice(0, round).reduce((sum, each) => sum + each, 0)
    const part = sent.slice(from, from + count)
    for (const m of part) outbox.send(m)
    return { part, now: outbox.takeNow() }
  })
  for (const { part, now } of taken) expect(now).toEqual(part)
  expect(outbox.isEmpty).toBe(true)
})
