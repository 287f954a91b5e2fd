/**
 * The commands, queries and events of the built-in machines are protocol, because no format level covers a
 * client (docs/reference/compatibility.md).
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import type { EventBatch, PushedEvent } from '../../src/client/protocol.ts'
import { parseValue, stringifyValue } from '../../src/common/encoding/codecs.ts'
import { eventOf } from '../../src/machines/watch/history.ts'
import { accessOf, running } from '../machines/cluster.ts'
import { clusterTest } from '../support/node-cluster.ts'
import { builtIns } from './built-in-calls.ts'
import {
  headerOf,
  type Message,
  parseTraffic,
  recordTraffic,
  replayTraffic,
  responseTo,
} from './built-in-traffic.ts'

const fixtures = new URL('fixtures/', import.meta.url)
// A version whose clients this release refuses has no traffic.
const versions = readdirSync(fixtures).filter((name) =>
  existsSync(new URL(`${name}/built-ins.tsv`, fixtures)),
)

function trafficOf(version: string): Message[] {
  return parseTraffic(readFileSync(new URL(`${version}/built-ins.tsv`, fixtures), 'utf8'))
}

function requestsIn(messages: readonly Message[], types = ['command', 'query']): Message[] {
  return messages.filter((message) => types.includes(headerOf(message).type ?? ''))
}

/** Returns a copy of decoded data, in which `replace` has changed each item and property. */
function replaceIn(data: unknown, replace: (key: string, item: unknown) => unknown): unknown {
  const visit = (key: string, item: unknown): unknown => replace(key, replaceIn(item, replace))
  if (Array.isArray(data)) return data.map((item) => visit('', item))
  if (data?.constructor !== Object) return data
  return Object.fromEntries(Object.entries(data).map(([key, item]) => [key, visit(key, item)]))
}

/** Returns the response to a request, without the text of an error, which may change in any release. */
function resultOf(request: Message, messages: readonly Message[]) {
  const response = responseTo(request, messages)!
  const { outcome } = headerOf(response)
  const value = replaceIn(parseValue(response.value), (key, item) => {
    if (outcome === 'error' && ['message', 'fix'].includes(key)) return undefined
    // Elapsed time counts from the member's start, which may take longer in another release.
    return key === 'elapsed' ? typeof item : item
  })
  return { outcome, value }
}

function eventsIn(messages: readonly Message[]) {
  return messages
    .filter((message) => headerOf(message).type === 'events')
    .flatMap(({ client, value }) => {
      const { events, deliveries } = JSON.parse(value) as EventBatch
      return deliveries.map(([watcher, i]) => {
        const [position, data, , row] = events[i]! as PushedEvent
        return { client, watcher, position, event: eventOf({ data, row }) }
      })
    })
}

/** Matches the random id of a request for a lock, and the position of an event. */
const idPattern = /^(?:\w+\.){3}|^\d+-\d+-\w+$/

/**
 * Returns the distinct calls, without the numbers and ids that depend on the timing of a client, and without
 * the text of a job's error. Names of fields and other strings remain, including descriptions of schedules.
 */
function callsIn(messages: readonly Message[]): string[] {
  const calls = requestsIn(messages, ['command', 'query', 'watch']).map(({ value }) => {
    const call = parseValue(value) as unknown[]
    if (call[1] === 'finish') call[5] = typeof call[5]
    const form = replaceIn(call, (key, item) => {
      if (typeof item === 'number') return 0
      return typeof item === 'string' && (key === 'id' || idPattern.test(item)) ? 'id' : item
    })
    return stringifyValue(form)
  })
  return [...new Set(calls)]
}

clusterTest('the fixtures have every command and query of the built-in machines', async (cluster) => {
  await cluster.bootstrap(1, running(builtIns))
  const defined = [...accessOf(cluster, 1).instances].flatMap(([name, { machine }]) =>
    [...machine.commands.keys(), ...machine.queries.keys()].map((method) => `${name}.${method}`),
  )
  const recorded = requestsIn(versions.flatMap(trafficOf)).map(({ value }) =>
    (parseValue(value) as string[]).slice(0, 2).join('.'),
  )
  expect(new Set(recorded)).toEqual(new Set(defined))
})

describe.each(versions)('version %s', (version) => {
  const recorded = trafficOf(version)

  // A result or an event may gain fields, which an earlier client ignores.
  test('its clients get the same results and events from this release', async () => {
    const replayed = await replayTraffic(recorded)
    for (const request of requestsIn(recorded, ['command', 'query', 'position']))
      expect(resultOf(request, replayed), request.value).toMatchObject(resultOf(request, recorded))
    expect(eventsIn(replayed)).toMatchObject(eventsIn(recorded))
  })

  // Members run the same code as clients, and their commands may reach a leader of the earlier release.
  test('this release sends the same arguments, and describes schedules in the same way', async () => {
    const current = callsIn(await recordTraffic())
    expect(callsIn(recorded).filter((call) => !current.includes(call))).toEqual([])
  })
})
