import { keepLast } from './log.ts'
import type { TraceRecord } from './record.ts'
import { reduce } from './reduce.ts'
import { TimeSeries } from './time-series.ts'
import { type ClusterView, emptyView } from './view.ts'

/** The number of records between cached views. It bounds the cost of a seek. */
const checkpointInterval = 256
/** The number of entries that each log keeps when older records are discarded. */
const keptEntries = 1000

/** An append-only list of records. `view(t)` is a pure function of the records up to time `t`. */
export class Trace {
  #records: TraceRecord[] = []
  #checkpoints: ClusterView[] = [emptyView]
  #series = new TimeSeries()
  #head: ClusterView = emptyView
  /** The last computed view. During playback, the next request is usually just after it. */
  #cursor: { readonly count: number; readonly view: ClusterView } = { count: 0, view: emptyView }

  get records(): readonly TraceRecord[] {
    return this.#records
  }

  get series(): TimeSeries {
    return this.#series
  }

  /** The time of the first record. */
  get start(): number {
    return this.#records[0]?.at ?? 0
  }

  /** The time of the last record. */
  get end(): number {
    return this.#records.at(-1)?.at ?? 0
  }

  push(record: TraceRecord): void {
    this.#records.push(record)
    this.#series.add(record)
    this.#head = reduce(this.#head, record)
    if (this.#records.length % checkpointInterval === 0) this.#checkpoints.push(this.#head)
  }

  /** Returns a trace that continues this one without the older half of its records. */
  newerHalf(): Trace {
    const checkpoint = Math.floor(this.#checkpoints.length / 2)
    const trace = new Trace()
    trace.#records = this.#records.slice(checkpoint * checkpointInterval)
    trace.#checkpoints = this.#checkpoints.slice(checkpoint)
    trace.#cursor = { count: 0, view: this.#checkpoints[checkpoint] as ClusterView }
    trace.#series = this.#series.since(trace.start)
    const nodes = this.#head.nodes.map((node) => ({ ...node, log: keepLast(node.log, keptEntries) }))
    trace.#head = { ...this.#head, nodes }
    return trace
  }

  /** Returns the number of records at or before `t`. */
  countAt(t: number): number {
    let [low, high] = [0, this.#records.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((this.#records[middle] as TraceRecord).at <= t) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Returns the cluster state at time `t`. */
  view(t: number): ClusterView {
    const count = this.countAt(t)
    if (count >= this.#records.length) return this.#head
    const checkpoint = Math.floor(count / checkpointInterval)
    let from = { count: checkpoint * checkpointInterval, view: this.#checkpoints[checkpoint] as ClusterView }
    if (this.#cursor.count <= count && this.#cursor.count > from.count) from = this.#cursor
    let { view } = from
    for (let index = from.count; index < count; index++)
      view = reduce(view, this.#records[index] as TraceRecord)
    this.#cursor = { count, view }
    return view
  }
}
