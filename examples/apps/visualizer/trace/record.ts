import type { SimEvent } from '../../../../tools/sim/core/index.ts'
import type { StoreView } from './store.ts'

export interface RequestContent {
  readonly key: string
  /** `null` for a read or a deletion. */
  readonly value: string | null
  /** Only a live store can delete a key. */
  readonly isDeletion?: boolean
}

/** An event in the trace. Live feeds are converted to the simulator's event types. */
export type TraceRecord =
  | Exclude<SimEvent, { type: 'started' | 'requested' | 'responded' }>
  /** A live node may have been running long before the page connects to it. */
  | (Extract<SimEvent, { type: 'started' }> & { readonly isLive?: true })
  | (Extract<SimEvent, { type: 'requested' }> & RequestContent)
  | (Extract<SimEvent, { type: 'responded' }> & { readonly request: RequestContent })
  /** The store of a live node, or `null` if the node has not responded. */
  | { readonly at: number; readonly type: 'stored'; readonly node: number; readonly store: StoreView | null }
  /** Text from a live feed that is displayed verbatim. */
  | { readonly at: number; readonly type: 'raw'; readonly node: number | null; readonly text: string }
