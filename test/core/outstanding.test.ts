/** The Ready that is out, as it was when it was made: what comes meanwhile does not count with it. */

import { expect, test } from 'vitest'
import { Outstanding } from '../../src/core/outstanding.ts'
import { bytes, entry } from '../support/entries.ts'
import { message } from '../support/messages.ts'
import { Solo } from '../support/solo.ts'

test('what is asked for at advance is noted when it is handed out: its arrays are in other hands then', () => {
  const solo = new Solo({ voters: [1] }).elect()
  solo.node.propose(bytes('abc'))
  const ready = solo.node.ready()
  const out = new Outstanding()
  const committedEntries = [entry(2, 1, 'ab')]
  out.give({ ...ready, committedEntries }, true)
  committedEntries.length = 0
  expect(out).toMatchObject({ applied: 2, payload: 2 })
})

test('nothing is held on to when it is done', () => {
  const out = new Outstanding()
  out.give(new Solo({ voters: [1] }).node.ready(), true)
  expect(out.ready).not.toBeNull()
  out.clear()
  expect(out).toMatchObject({ ready: null, toSelf: [], lastEntry: null })
})

test('what a leader appends while a Ready is out does not count with it (etcd#14370)', () => {
  const solo = new Solo({ voters: [1] }).elect()
  solo.node.propose(bytes('first'))
  const ready = solo.node.ready()
  solo.node.propose(bytes('second'))
  expect(solo.node.hasReady()).toBe(true)
  solo.handle(ready)
  expect(solo.node.status()).toMatchObject({ lastIndex: 4, commit: 3 })
  expect(solo.finish().node.status()).toMatchObject({ commit: 4 })
})

test('a leader that has lost its term meanwhile does not count itself in the next one', () => {
  const solo = new Solo().elect().acknowledge()
  solo.node.propose(bytes('x'))
  const ready = solo.node.ready()
  solo.node.step(message('MsgHeartbeat', { term: 2, from: 3 }))
  solo.handle(ready)
  expect(solo.finish().node.status()).toMatchObject({ role: 'follower', term: 2, commit: 2 })
})
