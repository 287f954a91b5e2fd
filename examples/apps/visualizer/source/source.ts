import type { Trace } from '../trace/trace.ts'

/** Produces the trace that the page displays. */
export interface Source {
  readonly kind: 'simulated' | 'live'
  readonly trace: Trace
  /** The time up to which the trace is complete. */
  readonly endTime: number
  /** Whether the run has ended. */
  readonly isFinished: boolean
  /** Extends the trace up to `until`. A live source follows real time instead. */
  advance(until: number): void
  /** Returns the status label for the header. */
  badge(): Badge
}

/** `warning` means that a live cluster has no quorum, or that the page may not show its present state. */
export interface Badge {
  readonly text: string
  readonly state: 'simulated' | 'live' | 'warning'
}
