import { expect, test } from 'vitest'
import { DelayedMessages } from '../../../src/cluster/driver/delayed-messages.ts'
import { entriesOf } from '../../support/entries.ts'
import { message, msgApp } from '../../support/messages.ts'

const commitOnly = (to: number, commit: number) => msgApp([1, to, 1], { commit, entries: [] })

test('delays a MsgApp without entries, and keeps the latest for each follower', () => {
  const delayedMessages = new DelayedMessages()
  expect(delayedMessages.filter([commitOnly(2, 4), commitOnly(3, 4), commitOnly(2, 5)])).toEqual([])
  expect(delayedMessages.takeDelayed()).toEqual([commitOnly(2, 5), commitOnly(3, 4)])
  expect(delayedMessages.takeDelayed()).toEqual([])
})

test('a MsgApp with entries replaces the delayed one', () => {
  const delayedMessages = new DelayedMessages()
  const append = msgApp([1, 2, 1], { entries: entriesOf([1], 6) })
  expect(delayedMessages.filter([commitOnly(2, 5), append])).toEqual([append])
  expect(delayedMessages.takeDelayed()).toEqual([])
})

test('sends the delayed message before a read index', () => {
  const response = message('MsgReadIndexResp', { to: 2 })
  expect(new DelayedMessages().filter([commitOnly(2, 5), commitOnly(3, 5), response])).toEqual([
    commitOnly(2, 5),
    response,
  ])
})

test('does not delay messages to a follower until its forwarded entry is committed', () => {
  const delayedMessages = new DelayedMessages()
  delayedMessages.expedite(2, 5)
  expect(delayedMessages.filter([4, 5, 6].map((commit) => commitOnly(2, commit)))).toEqual([
    commitOnly(2, 4),
    commitOnly(2, 5),
  ])
})

test('drops the response to an announcement, but not the response to a later probe', () => {
  const delayedMessages = new DelayedMessages()
  const acknowledgment = message('MsgAppResp', { reject: false, match: 5 })
  delayedMessages.recordCommit(5)
  expect(delayedMessages.filter([acknowledgment, acknowledgment])).toEqual([acknowledgment])
  expect(delayedMessages.takeDelayed()).toEqual([])
  expect(delayedMessages.filter([acknowledgment])).toEqual([])
  expect(delayedMessages.takeDelayed()).toEqual([acknowledgment])
})

test('sends the response to the first probe after a heartbeat has reported the commit', () => {
  const delayedMessages = new DelayedMessages()
  const acknowledgment = message('MsgAppResp', { reject: false, match: 5 })
  delayedMessages.filter([acknowledgment])
  delayedMessages.recordCommit(5)
  delayedMessages.filter([message('MsgHeartbeatResp', {}), acknowledgment])
  expect(delayedMessages.takeDelayed()).toEqual([acknowledgment])
})

const heartbeat = (to: number, commit: number) => message('MsgHeartbeat', { to, commit })

test('sends only the last of several heartbeats to a follower', () => {
  expect(new DelayedMessages().filter([heartbeat(2, 4), heartbeat(3, 4), heartbeat(2, 5)])).toEqual([
    heartbeat(3, 4),
    heartbeat(2, 5),
  ])
})

test('a heartbeat replaces the announcement of its commit index, but not a repeated probe', () => {
  const delayedMessages = new DelayedMessages()
  delayedMessages.filter([commitOnly(2, 5), commitOnly(3, 5), heartbeat(2, 5), heartbeat(3, 4)])
  expect(delayedMessages.takeDelayed()).toEqual([commitOnly(3, 5)])
  delayedMessages.filter([commitOnly(2, 5), heartbeat(2, 5)])
  expect(delayedMessages.takeDelayed()).toEqual([commitOnly(2, 5)])
})
