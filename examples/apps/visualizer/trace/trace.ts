import type { TraceRecord } from './record.ts'
import { reduce } from './reduce.ts'
import { TimeSeries } from './time-series.ts'
import { type ClusterView, emptyView } from './view.ts'

/** The number of records between cached views. It bounds the cost of a seek. */
const checkpointInterval = 256

/** An append-only list of records. `view(t)` is a pure function of the records up to time `t`. */
export class Trace {
  readonly #records: TraceRecord[] = []
  readonly #checkpoints: ClusterView[] = [emptyView]
  readonly series = new TimeSeries()
  #head: ClusterView = emptyView
  /** The last computed view. During playback, the next request is usually just after it. */
  #cursor: { readonly count: number; readonly view: ClusterView } = { count: 0, view: emptyView }

  get records(): readonly TraceRecord[] {
    return this.#records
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
    this.series.add(record)
    this.#head = reduce(this.#head, record)
    if (this.#records.length % checkpointInterval === 0) this.#checkpoints.push(this.#head)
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
