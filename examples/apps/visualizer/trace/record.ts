import type { SimEvent } from '../../../../tools/sim/core/index.ts'
import type { StoreView } from './store.ts'

/** An event in the trace. Live feeds are converted to the simulator's event types. */
export type TraceRecord =
  | Exclude<SimEvent, { type: 'started' | 'requested' }>
  /** A live node may have been running long before the page connects to it. */
  | (Extract<SimEvent, { type: 'started' }> & { readonly isLive?: true })
  /** Only a live store can delete a key. */
  | (Extract<SimEvent, { type: 'requested' }> & { readonly isDeletion?: boolean })
  /** The store of a live node, or `null` if the node has not responded. */
  | { readonly at: number; readonly type: 'stored'; readonly node: number; readonly store: StoreView | null }
  /** Text from a live feed that is displayed verbatim. */
  | { readonly at: number; readonly type: 'raw'; readonly node: number | null; readonly text: string }
