import type { RaftErrorCode } from '../../../src/base/errors.ts'
import type { Message, PeerMessage } from '../../../src/core/messages.ts'
import type { TraceEvent } from '../../../src/core/trace.ts'
import type { ConfState, Entry, LogIndex, NodeId } from '../../../src/core/types.ts'
import { mix } from '../common/env/rng.ts'
import type { Scheduler } from '../common/env/scheduler.ts'
import type { Disk, DiskRecovery } from './env/disk.ts'
import type { SimStateMachine } from './env/state-machine.ts'
import { Violation, type Observer } from './world.ts'

/** A trace event. The other fields depend on `type`. */
type TraceLine = Readonly<Record<string, unknown>> & {
  /** Simulated microseconds since the start. */
  readonly at: number
  readonly node: NodeId
  readonly type: string
}

/** Receives trace events as they occur. */
export type TraceSink = (line: TraceLine) => void

/** Hashes the trace of a run for determinism checks, and optionally passes it to a sink. */
export class Recorder implements Partial<Observer> {
  readonly #scheduler: Scheduler
  readonly #sink: TraceSink | null
  readonly #maxEvents: number
  #hash = 0
  #count = 0
  #tracedSteps = 0
  #lastStep = -1

  constructor(scheduler: Scheduler, sink: TraceSink | null, maxEvents: number) {
    this.#maxEvents = maxEvents
    this.#scheduler = scheduler
    this.#sink = sink
  }

  /** The trace hash as eight hexadecimal digits. */
  get hash(): string {
    return (this.#hash >>> 0).toString(16).padStart(8, '0')
  }

  get count(): number {
    return this.#count
  }

  /** The number of scheduler steps that produced at least one trace event. */
  get tracedSteps(): number {
    return this.#tracedSteps
  }

  started(id: NodeId, _disk: Disk, _confState: ConfState, applied: LogIndex, recovery: DiskRecovery): void {
    this.#record(id, 1, applied)
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'started', applied, recovery })
  }

  stopped(id: NodeId): void {
    this.#record(id, 2, 0)
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'stopped' })
  }

  traced(event: TraceEvent): void {
    this.#record(event.node, 3, event.type.length, event.term)
    this.#sink?.({ at: this.#scheduler.now, ...event })
  }

  sent(id: NodeId, message: PeerMessage): void {
    this.#record(id, 4, message.type.length, message.to)
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'sent', message })
  }

  received(id: NodeId, message: Message): void {
    this.#record(id, 5, message.type.length, 'term' in message ? message.term : 0)
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'received', message })
  }

  handled(id: NodeId, message: Message, refused: RaftErrorCode | null): void {
    if (refused !== null)
      this.#sink?.({ at: this.#scheduler.now, node: id, type: 'refused', code: refused, message })
  }

  synced(id: NodeId, disk: Disk): void {
    this.#record(id, 6, disk.durable.lastIndex)
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'synced', lastIndex: disk.durable.lastIndex })
  }

  applied(id: NodeId, entry: Entry, machine: SimStateMachine): void {
    this.#record(id, 7, entry.index, machine.digest)
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'applied', index: entry.index, term: entry.term })
  }

  configured(id: NodeId, index: LogIndex, confState: ConfState): void {
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'configured', index, confState })
  }

  snapshotted(id: NodeId, index: LogIndex): void {
    this.#record(id, 8, index)
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'snapshotted', index })
  }

  restored(id: NodeId, index: LogIndex): void {
    this.#record(id, 9, index)
    this.#sink?.({ at: this.#scheduler.now, node: id, type: 'restored', index })
  }

  #record(id: NodeId, tag: number, detail: number, extra = 0): void {
    if (this.#count === this.#maxEvents)
      throw new Violation('TraceLimit', `the run exceeded ${this.#count} trace events`)
    this.#count++
    if (this.#scheduler.steps !== this.#lastStep) this.#tracedSteps++
    this.#lastStep = this.#scheduler.steps
    this.#hash = mix(mix(mix(this.#hash, this.#scheduler.now), id * 16 + tag), detail * 31 + extra)
  }
}
