/**
 * The vocabulary for checking a caption against the state at which its step pauses, and for highlighting its
 * subject.
 */

import type { MsgApp, PeerMessage, RoleName, VoteRejectReason } from 'quorate-raft'
import { byLastChange, formatOutcome, formatRequest } from '../trace/client.ts'
import { slotAt } from '../trace/log.ts'
import type { TraceRecord } from '../trace/record.ts'
import { valuesOf } from '../trace/state-machine.ts'
import { ballotOf, type ClusterView, nodeOf, type NodeView } from '../trace/view.ts'
import type { EventFilter } from './cues.ts'

/** The run at a step's pause. */
export interface Scene {
  /** The time of the pause in microseconds. */
  readonly t: number
  readonly view: ClusterView
  /** All records up to the pause. */
  readonly records: readonly TraceRecord[]
  /** The records since the previous pause. */
  readonly recent: readonly TraceRecord[]
}

/** The tests require that `actual` returns a value deeply equal to `expected`. */
export interface Check {
  readonly actual: (scene: Scene) => unknown
  readonly expected: unknown
  /** The elements of the page that show the fact, by their `data-subject`. */
  readonly subjects: readonly string[]
}

type Nodes = number | readonly number[]

export function check<T>(
  actual: (scene: Scene) => T,
  expected: NoInfer<T>,
  subjects: readonly string[] = [],
): Check {
  return { actual, expected, subjects }
}

/** Names one element of each node, such as `value 4`, or `entry 4 3` for index 3. */
export function subjectsOf(
  kind: 'node' | 'value' | 'ballot' | 'timer' | 'entry',
  nodes: Nodes,
  index?: number,
): string[] {
  return [nodes].flat().map((id) => (index === undefined ? `${kind} ${id}` : `${kind} ${id} ${index}`))
}

/** Returns the check with other subjects. */
export function highlight(subjects: readonly string[], base: Check): Check {
  return { ...base, subjects }
}

/** Combines checks, so that the subjects of all of them are highlighted. */
export function allOf(checks: readonly Check[]): Check {
  return {
    actual: (scene) => checks.map(({ actual }) => actual(scene)),
    expected: checks.map(({ expected }) => expected),
    subjects: checks.flatMap(({ subjects }) => subjects),
  }
}

/** Checks the same property on each of the nodes. */
export function each<T>(nodes: Nodes, property: (node: NodeView) => T, expected: NoInfer<T>): Check {
  const ids = [nodes].flat()
  return check(
    ({ view }) => view.nodes.filter(({ id }) => ids.includes(id)).map((node) => [node.id, property(node)]),
    ids.map((id) => [id, expected]),
    subjectsOf('node', nodes),
  )
}

/** Checks that exactly these nodes satisfy the condition. */
function only(nodes: Nodes, condition: (node: NodeView) => boolean, subjects: readonly string[]): Check {
  return check(({ view }) => view.nodes.filter(condition).map(({ id }) => id), [nodes].flat(), subjects)
}

/** The nodes are running, with this role and term. */
export function role(nodes: Nodes, name: RoleName, term: number): Check {
  return each(nodes, ({ isUp, status }) => (isUp ? [status?.role, status?.term] : 'down'), [name, term])
}

/** Exactly these nodes are down. */
export function down(nodes: Nodes): Check {
  return only(nodes, ({ isUp }) => !isUp, subjectsOf('node', nodes))
}

/** Exactly these nodes have granted the candidate their vote in this term, including the candidate. */
export function votes(candidate: number, term: number, voters: Nodes): Check {
  return check(
    ({ records }) => {
      const ids = records.flatMap((record) =>
        record.type === 'status' && record.status.term === term && record.status.vote === candidate
          ? [record.node]
          : [],
      )
      return sortedSet(ids)
    },
    [voters].flat(),
    subjectsOf('ballot', voters),
  )
}

/** The nodes show this vote or count of votes. */
export function ballot(nodes: Nodes, text: string): Check {
  return highlight(subjectsOf('ballot', nodes), each(nodes, ballotOf, text))
}

/** Exactly these nodes have refused the candidate their vote in this term, for this reason. */
export function refusals(candidate: number, term: number, voters: Nodes, reason: VoteRejectReason): Check {
  return check(
    ({ records }) => {
      const ids = records.flatMap((record) => {
        if (record.type !== 'traced' || record.event.type !== 'voteRejected') return []
        const { event } = record
        return event.candidate === candidate && event.voteTerm === term && event.reason === reason
          ? [record.node]
          : []
      })
      return sortedSet(ids)
    },
    [voters].flat(),
    subjectsOf('node', voters),
  )
}

/** Exactly these nodes have the entry in their logs. `text` is its label, such as `x=1`. */
export function holds(nodes: Nodes, index: number, term: number, text: string): Check {
  return only(
    nodes,
    ({ log }) => {
      const slot = slotAt(log, index)
      return slot?.term === term && slot.text === text
    },
    subjectsOf('entry', nodes, index),
  )
}

/** The logs of the nodes end with an entry of this index and term. */
export function logEnds(nodes: Nodes, index: number, term: number): Check {
  const ends = each(nodes, ({ log }) => [log.last, slotAt(log, log.last)?.term], [index, term])
  return highlight(subjectsOf('entry', nodes, index), ends)
}

/** The log of the node has entries of these terms from index `first` to its end. */
export function terms(node: number, first: number, expected: readonly number[]): Check {
  const actual = ({ log }: NodeView): (number | undefined)[] =>
    Array.from({ length: log.last - first + 1 }, (_, offset) => slotAt(log, first + offset)?.term)
  const subjects = expected.flatMap((_, offset) => subjectsOf('entry', node, first + offset))
  return highlight(subjects, each(node, actual, [...expected]))
}

/** The logs of the nodes are on disk up to this index. */
export function durable(nodes: Nodes, index: number): Check {
  return highlight(
    subjectsOf('entry', nodes, index),
    each(nodes, (node) => node.durable, index),
  )
}

export function commitIndex(nodes: Nodes, index: number): Check {
  return highlight(
    subjectsOf('entry', nodes, index),
    each(nodes, ({ commit }) => commit, index),
  )
}

/** The state machines of the nodes have this value of x, or no data if it is `null`. */
export function value(nodes: Nodes, x: number | null): Check {
  const values = ({ state }: NodeView): string[] =>
    valuesOf(state).map((write) => `${write.key}=${write.value}`)
  return highlight(subjectsOf('value', nodes), each(nodes, values, x === null ? [] : [`x=${x}`]))
}

/** The leader knows that exactly these nodes, itself included, store its log up to this index. */
export function knownToStore(leader: number, index: number, nodes: Nodes): Check {
  return check(
    ({ view }) =>
      nodeOf(view, leader)
        ?.status?.progress.filter(({ match }) => match >= index)
        .map(({ id }) => id),
    [nodes].flat(),
    subjectsOf('entry', nodes, index),
  )
}

/** A message that has been in flight for less than this time is still drawn at its sender. */
const minVisibleFlight = 5000

/** Messages of this type that satisfy the condition are visibly in flight to exactly these nodes. */
export function inFlight<Type extends PeerMessage['type']>(
  type: Type,
  from: number,
  to: Nodes,
  condition: (message: Extract<PeerMessage, { type: Type }>) => boolean = () => true,
): Check {
  return check(
    ({ view, t }) => {
      const matching = view.flights.filter(
        ({ message, sentAt }) =>
          t - sentAt >= minVisibleFlight &&
          message.type === type &&
          message.from === from &&
          condition(message as Extract<PeerMessage, { type: Type }>),
      )
      return sortedSet(matching.map((flight) => flight.to))
    },
    [to].flat(),
    [to].flat().map((id) => `${type} ${from} ${id}`),
  )
}

/** A condition for {@link inFlight}: the append contains the entry at this index. */
export function carries(index: number): (message: MsgApp) => boolean {
  return ({ entries }) => entries.some((entry) => entry.index === index)
}

/** The node can reach exactly these nodes, itself included. */
export function reaches(node: number, nodes: Nodes): Check {
  return check(
    ({ view }) =>
      view.nodes
        .map(({ id }) => id)
        .filter((id) => view.separated.includes(id) === view.separated.includes(node)),
    [nodes].flat(),
    subjectsOf('node', nodes),
  )
}

/** This request changed last, so the client's box shows it even on a phone, and it has this outcome. */
export function client(request: string, outcome: string): Check {
  return check(
    ({ view, t }) =>
      byLastChange(view.requests, t)
        .slice(-1)
        .flatMap((latest) => [formatRequest(latest), formatOutcome(latest)]),
    [request, outcome],
    ['client'],
  )
}

/** A checker of the simulator has ended the run because this property is violated. */
export function violated(invariant: string): Check {
  return check(({ view }) => view.violation?.invariant, invariant, ['safety'])
}

/** No checker has found a violation. */
export const safe = check(({ view }) => view.violation, null, ['safety'])

/** The event has happened since the previous pause. */
export function happened(event: EventFilter): Check {
  return check(({ recent }) => recent.some(event), true)
}

/** The event has happened this many times since the previous pause. */
export function count(event: EventFilter, times: number): Check {
  return check(({ recent }) => recent.filter(event).length, times)
}

/** The cluster has this configuration. `outgoing` lists the old voters of a joint configuration. */
export function members(voters: number[], learners: number[] = [], outgoing: number[] = []): Check {
  return check<readonly (readonly number[])[]>(
    ({ view: { config } }) => [config.voters, config.learners, config.votersOutgoing],
    [voters, learners, outgoing],
    subjectsOf('node', voters),
  )
}

function sortedSet(ids: readonly number[]): number[] {
  return [...new Set(ids)].sort((a, b) => a - b)
}
