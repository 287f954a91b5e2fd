import type { MsgApp, PeerMessage } from 'quorate'
import { expect, test } from 'vitest'
import { Announcer } from '../../src/node/events.ts'
import { Outgoing } from '../../src/node/outgoing.ts'
import { confState, entriesOf } from '../support/entries.ts'

function outgoing(): { readonly out: Outgoing; readonly sent: PeerMessage[] } {
  const sent: PeerMessage[] = []
  const transport = {
    start: () => Promise.resolve(),
    send: (messages: readonly PeerMessage[]) => void sent.push(...messages),
    stop: () => Promise.resolve(),
  }
  const announcer = new Announcer(
    1,
    () => 0,
    () => {},
  )
  return { out: new Outgoing(transport, announcer), sent }
}

function append(to: number, commit: number, terms: readonly number[] = []): MsgApp {
  const entries = entriesOf(terms, 6)
  return {
    type: 'MsgApp',
    from: 1,
    to,
    term: 1,
    session: 1,
    prevLogIndex: 5,
    prevLogTerm: 1,
    entries,
    commit,
  }
}

test('entries leave at once; a commit waits for them, and is told along with them only', () => {
  const { out, sent } = outgoing()
  out.send([append(2, 5), append(3, 5)])
  expect(sent).toEqual([])
  out.send([append(2, 5, [1])])
  out.release()
  expect(sent).toEqual([append(2, 5, [1]), append(3, 5)])
})

test('a commit that no entries follow is told with the next tick, and once: the last one', () => {
  const { out, sent } = outgoing()
  out.send([append(2, 4)])
  out.send([append(2, 5)])
  out.release()
  out.release()
  expect(sent).toEqual([append(2, 5)])
})

test('whoever asks for a read index hears of the commit before', () => {
  const { out, sent } = outgoing()
  const answer: PeerMessage = {
    type: 'MsgReadIndexResp',
    from: 1,
    to: 2,
    term: 1,
    index: 5,
    context: new Uint8Array(1),
  }
  out.send([append(2, 5), append(3, 5), answer])
  expect(sent).toEqual([append(2, 5), answer])
})

test('who is silent sends nothing but snapshots, of which the core waits to hear the end', () => {
  const { out, sent } = outgoing()
  const snapshot = { index: 5, term: 1, confState: confState({ voters: [1, 2] }), data: new Uint8Array() }
  const install: PeerMessage = { type: 'MsgSnap', from: 1, to: 2, term: 1, session: 1, snapshot }
  out.isSilent = true
  out.send([append(2, 5, [1]), install, append(3, 5)])
  out.release()
  expect(sent).toEqual([install])
})
