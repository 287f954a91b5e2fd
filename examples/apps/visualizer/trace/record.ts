import type { SimEvent } from '../../../../tools/sim/core/index.ts'

/** An event in the trace. Live feeds are converted to the simulator's event types. */
export type TraceRecord =
  | SimEvent
  /** Text from a live feed that is displayed verbatim. */
  | { readonly at: number; readonly type: 'raw'; readonly node: number | null; readonly text: string }
