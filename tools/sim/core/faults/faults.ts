/** The fault kinds of the RawNode simulator, their rates and their injector. */

import { FaultInjector, type FaultSpecs, kindsOf, swarmRates, zeroRates } from '../../common/env/faults.ts'
import type { Rng } from '../../common/env/rng.ts'

const commonRates = [300, 1_000, 3_000, 10_000, 30_000, 100_000, 300_000]
const rareRates = [100, 200, 500, 1_000, 2_000, 5_000, 10_000]
const intervals = [20_000, 10_000, 5_000, 2_000, 1_000]

/** A kind of fault or protocol stress. */
export type FaultKind =
  | 'drop'
  | 'duplicate'
  | 'straggle'
  | 'replay'
  | 'misroute'
  | 'clog'
  | 'reset'
  | 'partition'
  | 'flap'
  | 'filter'
  | 'crash'
  | 'crashInLoop'
  | 'failNewLeader'
  | 'pause'
  | 'skew'
  | 'slowNode'
  | 'slowSync'
  | 'failedSync'
  | 'readError'
  | 'bitRot'
  | 'churn'
  | 'transfer'
  | 'campaign'
  | 'applyLag'
  | 'overload'
  | 'readFlood'
  | 'noSnapshot'
  | 'falseReport'
  | 'duelingLeaders'
  | 'failOnConfChange'
  | 'stall'

const specs: FaultSpecs<FaultKind> = {
  // Network.
  drop: { unit: 'ppm', rates: commonRates },
  duplicate: { unit: 'ppm', rates: commonRates },
  /** A message takes 50 times as long. */
  straggle: { unit: 'ppm', rates: commonRates },
  /** A copy of a message arrives much later, possibly after restarts and membership changes. */
  replay: { unit: 'ppm', rates: [1_000, 3_000, 10_000, 30_000] },
  misroute: { unit: 'ppm', rates: rareRates },
  /** A link stalls, then delivers its backlog at once. */
  clog: { unit: 'interval', rates: intervals },
  /** All messages in flight between two nodes are lost. */
  reset: { unit: 'interval', rates: intervals },
  partition: { unit: 'interval', rates: [20_000, 10_000, 5_000, 3_000] },
  /** A node disconnects and reconnects about once per election timeout. */
  flap: { unit: 'interval', rates: [20_000, 10_000, 5_000] },
  /** All messages of one type are dropped. */
  filter: { unit: 'interval', rates: [20_000, 10_000, 5_000] },

  // Processes.
  crash: { unit: 'interval', rates: [20_000, 10_000, 5_000, 2_000] },
  /** A crash between two steps of the Ready loop. */
  crashInLoop: { unit: 'ppm', rates: [20, 50, 100, 200, 500] },
  /** A new leader crashes or is isolated around the time it replicates its first entry (figure 8). */
  failNewLeader: { unit: 'ppm', rates: [100_000, 300_000, 700_000] },
  pause: { unit: 'interval', rates: [20_000, 10_000, 5_000, 2_000] },
  /** Maximum deviation of clock speed, in percent. */
  skew: { unit: 'degree', rates: [5, 20, 50, 100] },
  /** Slowdown factor for about a third of the nodes. */
  slowNode: { unit: 'degree', rates: [10, 30, 100] },

  // Disks.
  slowSync: { unit: 'ppm', rates: commonRates },
  /** A disk completes no syncs for a while. */
  stall: { unit: 'interval', rates: intervals },
  failedSync: { unit: 'ppm', rates: [20, 50, 100, 500] },
  readError: { unit: 'ppm', rates: [20, 50, 100, 500] },
  /** A record is corrupted while its node is down. Limited to a minority of the nodes. */
  bitRot: { unit: 'ppm', rates: [100_000, 300_000] },

  // Protocol stress.
  churn: { unit: 'interval', rates: [5_000, 2_000, 1_000, 500] },
  transfer: { unit: 'interval', rates: [20_000, 10_000, 5_000, 2_000] },
  campaign: { unit: 'interval', rates: intervals },
  /** Leaders alternate rapidly and overwrite each other's entries. */
  duelingLeaders: { unit: 'interval', rates: [10_000, 5_000, 2_000, 1_000] },
  /** The first node to apply a new configuration crashes or is isolated. */
  failOnConfChange: { unit: 'ppm', rates: [30_000, 100_000, 300_000] },
  /** Mean milliseconds to apply a batch of entries. */
  applyLag: { unit: 'degree', rates: [10, 50, 200, 1_000] },
  overload: { unit: 'interval', rates: [10_000, 5_000, 2_000] },
  readFlood: { unit: 'interval', rates: [10_000, 5_000, 2_000] },
  noSnapshot: { unit: 'ppm', rates: [100_000, 300_000, 700_000] },
  /** The transport reports the wrong outcome for a snapshot. */
  falseReport: { unit: 'ppm', rates: [10_000, 100_000, 500_000] },
}

/** All fault kinds. */
export const faultKinds: readonly FaultKind[] = kindsOf(specs)

/** The rate of each fault kind in a run. 0 disables a kind. */
export type FaultRates = Readonly<Record<FaultKind, number>>

export const noFaults: FaultRates = Object.freeze(zeroRates(specs))

export function randomFaultRates(rng: Rng): FaultRates {
  return swarmRates(specs, rng)
}

export class Faults extends FaultInjector<FaultKind> {
  constructor(rates: FaultRates, excluded: ReadonlySet<string>, recordNames: boolean) {
    super(specs, rates, excluded, recordNames)
  }
}
