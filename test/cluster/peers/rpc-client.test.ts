import { OutcomeUnknownError } from 'quorate-raft/cluster'
import { describe, expect, test } from 'vitest'
import { ScriptedPeer } from './scripted-peer.ts'

describe('a request that is always lost', () => {
  test('is sent again after a growing delay, and never beyond its deadline', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => peer.fail(10)
    peer.onPoll = () => peer.respond('cancelled')

    const { outcome, endedAt } = await peer.call({ type: 'applied', index: 1 }, 4000)
    expect(peer.requestTimes).toEqual([0, 10, 20, 130, 340, 750, 1560, 2570, 3580])
    expect(outcome).toBeInstanceOf(OutcomeUnknownError)
    expect(endedAt).toBe(4000)
  })
})
