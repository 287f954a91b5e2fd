import { LogLostError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes } from '../support/entries.ts'
import { message } from '../support/messages.ts'
import { catchError } from '../support/refusal.ts'
import { Solo } from '../support/solo.ts'

describe('a heartbeat whose commit lies beyond the log: durable entries were lost', () => {
  const beyond = message('MsgHeartbeat', { commit: 9 })
  const calls: readonly (readonly [string, (solo: Solo) => unknown])[] = [
    ['tick', ({ node }) => node.tick()],
    ['step', ({ node }) => node.step(message('MsgHeartbeat'))],
    ['step of something wrong', ({ node }) => node.step(undefined as never)],
    ['propose', ({ node }) => node.propose(bytes('x'))],
    ['campaign', ({ node }) => node.campaign()],
    ['hasReady', ({ node }) => node.hasReady()],
    ['ready', ({ node }) => node.ready()],
    ['readIndex', ({ node }) => node.readIndex(bytes('x'))],
    ['transferLeadership', ({ node }) => node.transferLeadership(2)],
    ['applyConfChange', ({ node }) => node.applyConfChange(undefined as never)],
    ['advance', ({ node }) => node.advance(undefined as never)],
    ['forgetLeader', ({ node }) => node.forgetLeader()],
    ['reportUnreachable', ({ node }) => node.reportUnreachable(2)],
  ]

  test.each(calls)('stops the node: %s throws the same again', (_, call) => {
    const solo = new Solo()
    solo.node.step(message('MsgApp'))
    const before = solo.node.status()
    const thrown = catchError(() => solo.node.step(beyond))

    expect(thrown).toBeInstanceOf(LogLostError)
    expect(thrown).toMatchObject({ code: 'ERR_LOG_LOST', commit: 9, lastIndex: 2 })
    expect(thrown.message).toMatch(/up to 9, but its log ends at 2.*Do not restart it/)
    expect(catchError(() => call(solo))).toBe(thrown)
    expect(solo.node.status()).toEqual(before)
  })

  test('is looked at before anything changes: a later term is not entered', () => {
    const solo = new Solo()
    expect(() => solo.node.step({ ...beyond, term: 7 })).toThrow(LogLostError)
    expect(solo.node.status()).toMatchObject({ term: 0, leader: null })
  })

  test('is nothing to worry about if it comes from an earlier term', () => {
    const later = new Solo()
    later.step(message('MsgHeartbeat', { term: 5, from: 3 }))
    expect(() => later.step(beyond)).not.toThrow()
  })
})
