import type { RaftErrorCode } from '../../../../src/base/errors.ts'
import type { Message, PeerMessage } from '../../../../src/core/messages.ts'
import type { ProgressStatus, Status } from '../../../../src/core/status.ts'
import type { TraceEvent } from '../../../../src/core/trace.ts'
import type { ConfState, Entry, LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { Flight, Traffic } from '../../common/env/network.ts'
import type { Micros } from '../../common/env/scheduler.ts'
import type { Disk, DiskRecovery } from '../env/disk.ts'
import type { SimNode } from '../env/node.ts'
import type { ApplyResult, SimStateMachine } from '../env/state-machine.ts'
import type { Observer } from '../world.ts'
import type { SimEvent, StoredLog } from './events.ts'

type Untimed<Event = SimEvent> = Event extends unknown ? Omit<Event, 'at'> : never

/** The parts of the simulation that the reporter reads. */
interface SimView {
  now(): Micros
  readonly tickMicros: Micros
  node(id: NodeId): SimNode | undefined
}

interface ReportedStatus {
  readonly at: Micros
  readonly status: Status
  readonly isPaused: boolean
}

/** Converts observer callbacks and network traffic into `SimEvent`s. */
export class EventReporter implements Partial<Observer>, Traffic {
  readonly #sim: SimView
  readonly #onEvent: (event: SimEvent) => void
  /** Nodes whose status may have changed, with the time of the first change. */
  readonly #dirty = new Map<NodeId, Micros>()
  readonly #reported = new Map<NodeId, ReportedStatus>()
  /** The ids of messages that have arrived but have not been handled. */
  readonly #waiting = new Map<Message, number[]>()

  constructor(sim: SimView, onEvent: (event: SimEvent) => void) {
    this.#sim = sim
    this.#onEvent = onEvent
  }

  /** Emits an event at the current time. */
  emit(event: Untimed): void {
    this.#onEvent({ at: this.#sim.now(), ...event })
  }

  /** Marks a node's status as possibly changed. */
  markDirty(id: NodeId): void {
    if (!this.#dirty.has(id)) this.#dirty.set(id, this.#sim.now())
  }

  /** Emits the status of all dirty nodes except `busy`, which is in the middle of a call. */
  flush(busy: NodeId | null = null): void {
    if (this.#dirty.size === 0) return
    for (const [id, at] of this.#dirty) {
      if (id === busy) continue
      this.#dirty.delete(id)
      const node = this.#sim.node(id)
      const status = node?.raw?.status()
      if (node === undefined || status === undefined) continue
      this.#emitStatus(node, status, at)
    }
  }

  started(id: NodeId, disk: Disk, _confState: ConfState, applied: LogIndex, recovery: DiskRecovery): void {
    this.#emitForNode(id, { type: 'started', node: id, applied, recovery, log: logOf(disk) })
    this.#reported.delete(id)
  }

  stopped(id: NodeId): void {
    this.#emitForNode(null, { type: 'stopped', node: id })
    this.#dirty.delete(id)
    this.#reported.delete(id)
  }

  traced(event: TraceEvent): void {
    this.flush(event.node)
    this.markDirty(event.node)
    this.emit({ type: 'traced', node: event.node, event })
  }

  received(id: NodeId, message: Message): void {
    const flightIds = this.#waiting.get(message)
    const flightId = flightIds?.shift() ?? null
    if (flightIds?.length === 0) this.#waiting.delete(message)
    this.#emitForNode(id, { type: 'received', node: id, id: flightId, message })
  }

  handled(id: NodeId, message: Message, refused: RaftErrorCode | null): void {
    if (refused !== null) this.#emitForNode(id, { type: 'refused', node: id, message, code: refused })
  }

  synced(id: NodeId, disk: Disk): void {
    this.#emitForNode(id, { type: 'synced', node: id, lastIndex: disk.durable.lastIndex })
  }

  applied(id: NodeId, entry: Entry, machine: SimStateMachine, outcome: ApplyResult | null): void {
    const skipped = outcome !== null && (outcome.isDuplicate || outcome.result === 0)
    this.#emitForNode(id, { type: 'applied', node: id, index: entry.index, digest: machine.digest, skipped })
  }

  configured(id: NodeId, index: LogIndex, confState: ConfState): void {
    this.#emitForNode(id, { type: 'configured', node: id, index, confState })
  }

  snapshotted(id: NodeId, index: LogIndex): void {
    this.#emitForNode(id, { type: 'snapshotted', node: id, index })
  }

  restored(id: NodeId, index: LogIndex, confState: ConfState): void {
    this.#emitForNode(id, { type: 'restored', node: id, index, confState })
  }

  departed({ id, sender, message, arrival }: Flight): void {
    this.#emitForNode(sender, { type: 'sent', id, node: sender, message, arrival })
  }

  arrived({ id, message }: Flight): void {
    const node = this.#sim.node(message.to)
    if (node?.isUp !== true) {
      this.emit({ type: 'lost', id, node: message.from, message })
      return
    }
    const flightIds = this.#waiting.get(message)
    if (flightIds === undefined) this.#waiting.set(message, [id])
    else flightIds.push(id)
    this.emit({ type: 'arrived', id, node: message.to })
  }

  lost(message: PeerMessage, sender: NodeId, flight: Flight | null): void {
    this.emit({ type: 'lost', id: flight?.id ?? null, node: sender, message })
  }

  #emitForNode(dirty: NodeId | null, event: Untimed): void {
    this.flush(dirty)
    if (dirty !== null) this.markDirty(dirty)
    this.emit(event)
  }

  #emitStatus(node: SimNode, status: Status, at: Micros): void {
    const previous = this.#reported.get(node.id)
    const { isPaused } = node
    const current = { at: this.#sim.now(), status, isPaused }
    if (previous !== undefined && isSameStatus(previous, current, this.#sim.tickMicros)) return
    this.#reported.set(node.id, current)
    this.#onEvent({ at, type: 'status', node: node.id, status, isPaused })
  }
}

function logOf({ visible }: Disk): StoredLog {
  const { firstIndex, lastIndex, snapshot } = visible
  const entries = visible.entries(firstIndex, lastIndex + 1, Infinity)
  return {
    firstIndex,
    entries: typeof entries === 'string' ? [] : entries,
    snapshot: snapshot === null ? null : { index: snapshot.index, term: snapshot.term },
  }
}

const scalarFields = [
  'role',
  'term',
  'vote',
  'leader',
  'commit',
  'applied',
  'firstIndex',
  'lastIndex',
  'confIndex',
  'randomizedElectionTimeout',
  'transferee',
] as const

/** Compares two statuses, ignoring the normal advance of the election timer between them. */
function isSameStatus(a: ReportedStatus, b: ReportedStatus, tickMicros: Micros): boolean {
  for (const name of scalarFields) if (a.status[name] !== b.status[name]) return false
  if (a.isPaused !== b.isPaused) return false
  const expected = a.status.electionElapsed + Math.floor((b.at - a.at) / tickMicros)
  if (Math.abs(b.status.electionElapsed - expected) > 1) return false
  return (
    a.status.votes.length === b.status.votes.length &&
    a.status.progress.length === b.status.progress.length &&
    a.status.progress.every((progress, at) => isSameProgress(progress, b.status.progress[at]))
  )
}

function isSameProgress(a: ProgressStatus, b: ProgressStatus | undefined): boolean {
  return (
    b !== undefined &&
    a.id === b.id &&
    a.state === b.state &&
    a.match === b.match &&
    a.next === b.next &&
    a.isLearner === b.isLearner &&
    a.paused === b.paused &&
    a.recentActive === b.recentActive &&
    a.pendingSnapshot === b.pendingSnapshot &&
    a.inflight.count === b.inflight.count
  )
}
