import { expect, test } from 'vitest'
import { Outbox } from '../../../src/core/raft/outbox.ts'
import { message } from '../../support/messages.ts'

test('with asynchronous writes, responses to self and to peers keep their relative order', () => {
  const outbox = new Outbox(true)
  const responses = [message('MsgAppResp', { from: 2, to: 1 }), message('MsgVoteResp', { from: 2, to: 2 })]
  for (const response of responses) outbox.sendAfterPersist(response)
  expect(outbox.afterPersist).toEqual(responses)
  outbox.clear()
  expect(outbox.isEmpty).toBe(true)
})

test('later sends do not modify a batch that was already taken', () => {
  const outbox = new Outbox(false)
  const sent = Array.from({ length: 3000 }, (_, i) => message('MsgHeartbeat', { from: 1, to: 2 + i }))
  const taken = [0, 2, 1, 2000, 3, 0, 994].map((count, round, counts) => {
    const from = counts.slice(0, round).reduce((sum, n) => sum + n, 0)
    const batch = sent.slice(from, from + count)
    for (const m of batch) outbox.send(m)
    const now = outbox.immediate
    outbox.clear()
    return { batch, now }
  })
  for (const { batch, now } of taken) expect(now).toEqual(batch)
  expect(outbox.isEmpty).toBe(true)
})
