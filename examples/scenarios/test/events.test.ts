import { describe, expect, test } from 'vitest'

import { Cluster } from '../cluster.ts'
import { type ClusterEvent, EventFeed, eventTypes } from '../events.ts'
import { waitUntil } from '../expect.ts'

describe('events', () => {
  test('delivers an event only to listeners of its type', () => {
    const feed = new EventFeed()
    const received: unknown[] = []
    feed.on('leaderElected', (event) => received.push(event))
    feed.on('stateChange', ({ from, to }) => received.push(`${from} ${to}`))
    const base = { tick: 1, node: 2, term: 3 }
    feed.publish({ type: 'leaderElected', ...base })
    feed.publish({ type: 'stateChange', ...base, from: 'follower', to: 'candidate' })
    feed.publish({ type: 'electionStarted', ...base, reason: 'timeout', preVote: false })
    expect(received).toEqual([{ type: 'leaderElected', ...base }, 'follower candidate'])
  })

  test('emits cluster events and raw trace events during an election', () => {
    const cluster = new Cluster({ ids: [1, 2, 3], seed: 7 })
    const received: ClusterEvent[] = []
    const traced = new Set<string>()
    for (const eventType of eventTypes)
      cluster.events.on(eventType, (event: ClusterEvent) => {
        expect(event.type).toBe(eventType)
        received.push(event)
      })
    cluster.events.on('trace', ({ type }) => traced.add(type))
    waitUntil(cluster, 'a leader is elected', () => cluster.leader() !== null)
    const leader = cluster.leader()
    expect(received.findLast(({ type }) => type === 'leaderElected')).toEqual({
      type: 'leaderElected',
      tick: cluster.now,
      node: leader?.id,
      term: leader?.status().term,
    })
    expect(traced).toContain('voteCounted')
  })
})
