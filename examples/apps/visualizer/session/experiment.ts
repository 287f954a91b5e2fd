/**
 * The start of an experiment, to which Reset returns. The address changes with each action, so the start is
 * kept in the state of the history entry, where it survives a reload.
 */

import type { Recording } from '../../../../tools/sim/core/index.ts'

interface Experiment {
  readonly recording: Recording
  readonly t: number
}

/** Returns the experiment that the current history entry belongs to. */
export function currentExperiment(): Experiment | null {
  return (history.state as { experiment?: Experiment | null } | null)?.experiment ?? null
}

export function setCurrentExperiment(experiment: Experiment | null): void {
  history.replaceState({ ...(history.state as object | null), experiment }, '')
}
