/** The pure reducer from trace records to cluster views. */

import { addRequest, addResponse } from './client.ts'
import { append, compact, createLog, emptyLog, slotOf, truncate } from './log.ts'
import type { TraceRecord } from './record.ts'
import { applyEntries, stateAt, versionOf } from './state-machine.ts'
import { type ClusterView, type FlightView, leaderOf, type LossView, nodeOf, type NodeView } from './view.ts'

/** How long a lost message stays visible, in microseconds. */
export const lossDuration = 60_000

type RecordOf<Type extends TraceRecord['type']> = Extract<TraceRecord, { type: Type }>

export function reduce(view: ClusterView, record: TraceRecord): ClusterView {
  return withoutUnknownNodes(applyRecord(view, record))
}

/**
 * Drops the nodes that have never reported and are not members. In live mode, a message adds its receiver
 * to the view even if the page has no feed from that node. Without this rule, the old ID of a member that
 * has lost its disk would stay in the view after the cluster has replaced it.
 */
function withoutUnknownNodes(view: ClusterView): ClusterView {
  const { voters, votersOutgoing, learners } = view.config
  const isKnown = ({ id, isUp, status }: NodeView): boolean =>
    isUp || status !== null || [voters, votersOutgoing, learners].some((ids) => ids.includes(id))
  return view.nodes.every(isKnown) ? view : { ...view, nodes: view.nodes.filter(isKnown) }
}

function applyRecord(view: ClusterView, record: TraceRecord): ClusterView {
  switch (record.type) {
    case 'started':
      return withNewestState(onStarted({ ...view, isLive: record.isLive === true }, record), record.node)
    case 'stopped':
      return withNode(view, record.node, (node) => ({ ...node, isUp: false, inbox: [] }))
    case 'traced':
      return onTraced(view, record)
    case 'sent':
      return { ...view, flights: [...view.flights, flightOf(record)] }
    case 'arrived':
      return onArrived(view, record)
    case 'lost':
      return onLost(view, record)
    case 'received':
      if (record.id === null) return view
      return withNode(view, record.node, (node) => ({
        ...node,
        inbox: node.inbox.filter(({ id }) => id !== record.id),
      }))
    case 'synced':
      return withNode(view, record.node, (node) => ({ ...node, durable: record.lastIndex }))
    case 'applied':
      return withNewestState(onApplied(view, record), record.node)
    case 'stored':
      return withNode(view, record.node, (node) => ({ ...node, store: record.store }))
    case 'configured':
      return { ...view, config: record.confState }
    case 'snapshotted':
      return withNode(view, record.node, (node) => ({ ...node, snapshot: record.index }))
    case 'restored':
      return withNode(view, record.node, (node) => ({
        ...node,
        snapshot: record.index,
        applied: record.index,
        state: stateAt(view.state, record.index),
        durable: Math.max(node.durable, record.index),
      }))
    case 'status':
      return onStatus(view, record)
    case 'action':
      return record.refused === null ? onAction(view, record) : view
    case 'failed':
      return { ...view, violation: { invariant: record.invariant, message: record.message, at: record.at } }
    case 'requested':
      return { ...view, requests: addRequest(view.requests, { ...record, response: null }) }
    case 'responded':
      return { ...view, requests: addResponse(view.requests, record) }
    case 'raw':
    case 'refused':
      return view
  }
}

function newNode(id: number): NodeView {
  return {
    id,
    isUp: false,
    isPaused: false,
    status: null,
    statusAt: 0,
    votes: [],
    log: emptyLog(0),
    durable: 0,
    commit: 0,
    formerCommit: 0,
    applied: 0,
    state: null,
    store: null,
    snapshot: 0,
    inbox: [],
    truncatedFrom: 0,
  }
}

/** Updates one node, adding it to the view if it is new. */
function withNode(view: ClusterView, id: number, change: (node: NodeView) => NodeView): ClusterView {
  const index = view.nodes.findIndex((node) => node.id === id)
  if (index < 0) return { ...view, nodes: [...view.nodes, change(newNode(id))].sort((a, b) => a.id - b.id) }
  const nodes = view.nodes.slice()
  nodes[index] = change(nodes[index] as NodeView)
  return { ...view, nodes }
}

function onStarted(view: ClusterView, { node: id, applied, log }: RecordOf<'started'>): ClusterView {
  return withNode(view, id, (node) => {
    const base = log.firstIndex - 1
    const slots = log.entries.map(slotOf)
    const stored = createLog(base, slots)
    // Records do not contain snapshot data. All nodes apply the same writes, so use those already seen.
    const known = stateAt(view.state, applied)
    return {
      ...newNode(id),
      isUp: true,
      status: node.status,
      log: stored,
      durable: base + slots.length,
      commit: Math.max(applied, log.snapshot?.index ?? 0),
      // Beyond the durable index, the disk may still hold entries that the node had replaced.
      formerCommit: Math.min(Math.max(node.commit, node.formerCommit), node.durable),
      applied,
      state: known === view.state ? applyEntries(known, stored, versionOf(known), applied) : known,
      snapshot: log.snapshot?.index ?? 0,
    }
  })
}

function onApplied(view: ClusterView, { node: id, index, skipped }: RecordOf<'applied'>): ClusterView {
  return withNode(view, id, (node) => ({
    ...node,
    applied: index,
    state: skipped === true ? node.state : applyEntries(node.state, node.log, node.applied, index),
  }))
}

function withNewestState(view: ClusterView, id: number): ClusterView {
  const state = nodeOf(view, id)?.state ?? null
  return versionOf(state) > versionOf(view.state) ? { ...view, state } : view
}

function onTraced(view: ClusterView, { node: id, event }: RecordOf<'traced'>): ClusterView {
  if (event.type === 'entriesAppended') {
    return withNode(view, id, (node) => {
      const { truncatedFrom } = event
      const slots = event.entries.map(slotOf)
      if (truncatedFrom === null) return { ...node, log: append(node.log, slots) }
      return {
        ...node,
        log: append(truncate(node.log, truncatedFrom), slots),
        durable: Math.min(node.durable, truncatedFrom - 1),
        truncatedFrom,
      }
    })
  }

  // A violation ends the run before the node reports its next status.
  if (event.type === 'roleChanged') {
    return withNode(view, id, (node) => ({
      ...node,
      status: node.status && { ...node.status, role: event.to, term: event.term },
    }))
  }

  if (event.type === 'electionStarted') return withNode(view, id, (node) => ({ ...node, votes: [] }))
  if (event.type === 'voteCounted' && event.granted)
    return withNode(view, id, (node) => ({ ...node, votes: [...new Set([...node.votes, event.voter])] }))

  if (event.type === 'committed') return withNode(view, id, (node) => ({ ...node, commit: event.to }))
  if (event.type === 'snapshotRestored')
    return withNode(view, id, (node) => ({ ...node, log: emptyLog(event.index), commit: event.index }))
  if (event.type === 'configChanged' && event.confState.voters.length > 0)
    return { ...view, config: event.confState }
  return view
}

function onAction(view: ClusterView, { action }: RecordOf<'action'>): ClusterView {
  if (action.kind === 'partition') return { ...view, separated: action.nodes }
  if (action.kind === 'rule')
    return { ...view, switchedRules: { ...view.switchedRules, [action.rule]: action.isEnabled } }
  return action.kind === 'delay' ? { ...view, delay: action.delay } : view
}

function flightOf({ id, node, message, at, arrival }: RecordOf<'sent'>): FlightView {
  return { id, from: node, to: message.to, message, sentAt: at, arrival }
}

function onArrived(view: ClusterView, { id, node }: RecordOf<'arrived'>): ClusterView {
  const flight = view.flights.find((item) => item.id === id)
  const flights = view.flights.filter((item) => item.id !== id)
  if (flight === undefined) return view
  return withNode({ ...view, flights }, node, (receiver) => ({
    ...receiver,
    inbox: [...receiver.inbox, flight],
  }))
}

function onLost(view: ClusterView, { id, node, message, at }: RecordOf<'lost'>): ClusterView {
  const flight = view.flights.find((item) => item.id === id)
  const sentAt = flight?.sentAt ?? at
  const loss: LossView = { from: node, to: message.to, message, sentAt, at }
  return {
    ...view,
    flights: flight === undefined ? view.flights : view.flights.filter((item) => item !== flight),
    losses: [...view.losses.filter((item) => at - item.at < lossDuration), loss],
  }
}

function onStatus(view: ClusterView, { at, node: id, status, isPaused }: RecordOf<'status'>): ClusterView {
  const changed = withNode(view, id, (node) => ({
    ...node,
    isUp: true,
    status,
    statusAt: at,
    isPaused,
    commit: Math.max(node.commit, status.commit),
    log: compact(node.log, status.firstIndex - 1),
  }))
  const isAuthoritative = leaderOf(changed)?.id === id || view.config.voters.length === 0
  return isAuthoritative && status.confState.voters.length > 0
    ? { ...changed, config: status.confState }
    : changed
}
