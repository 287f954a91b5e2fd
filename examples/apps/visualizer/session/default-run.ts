/** The run for free play, which has no script. */

import {
  faultFreeConfig,
  InteractiveSim,
  type Recording,
  type SimConfig,
} from '../../../../tools/sim/core/index.ts'

export const defaultSeed = 7

export function emptyRecording(config: SimConfig): Recording {
  return { config, excludedFaults: [], script: [], checkRecovery: false }
}

export function defaultRecording(seed: number): Recording {
  return emptyRecording(faultFreeConfig(seed))
}

/** Returns a time at which the first vote requests are in flight, so that the run opens mid-election. */
export function firstElectionTime(recording: Recording): number {
  const electionTimes: number[] = []
  const sim = new InteractiveSim(recording, (record) => {
    if (record.type === 'traced' && record.event.type === 'electionStarted') electionTimes.push(record.at)
  })
  for (let at = 0; electionTimes.length === 0 && at < 10_000_000 && !sim.isFinished; at += 50_000) sim.run(at)
  const [first] = electionTimes
  return first === undefined ? 0 : first + 24_000
}
