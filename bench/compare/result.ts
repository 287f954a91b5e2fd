/** What is said of the turns: a line for each contender and load. */

import { loadavg } from 'node:os'
import { median, spread } from '../statistics.ts'
import type { Ran } from './answers.ts'
import type { PeerLoad, Turns } from './turns.ts'

/** One line of the result. */
export interface PeerResult {
  readonly bench: 'peers'
  readonly peer: string
  readonly version: string
  readonly runtime: string
  readonly nodes: number
  readonly outstanding: number
  readonly payloadBytes: number
  /** By the clock; the median of the turns. */
  readonly entriesPerSecond: number
  /** By the processor's time of all threads of the process; the median of the turns. */
  readonly entriesPerCpuSecond: number
  /** Half the range of the latter, in percent of it. */
  readonly spreadPercent: number
  /** How many times as fast quorate is, by the processor's time: the median of the ratios of each round of turns. */
  readonly ratio: number
  /** The same by the clock. */
  readonly wallRatio: number
  /** Of a larger group: how many times an entry costs what it does with three nodes, turn by turn as well. Else `null`. */
  readonly costOfThree: number | null
  /** Allocated over all nodes, payload aside. */
  readonly bytesPerEntry: number
  /** Of the machine, within the last minute. */
  readonly load: number
}

/**
 * @param all - everybody's turns at a load; the first is who the others are compared with
 * @param ofThree - their turns with three nodes in the same round, if this is a larger group
 */
export function resultsOf(
  { nodes, outstanding, payloadBytes }: PeerLoad,
  all: readonly Turns[],
  ofThree: readonly Turns[] = [],
): PeerResult[] {
  const own = all[0]?.ran ?? []
  return all.map(({ name, version, runtime, ran, bytesPerEntry }, at): PeerResult => {
    const three = ofThree[at]?.ran
    const cpuRates = ran.map(cpuRate)
    return {
      bench: 'peers',
      peer: name,
      version,
      runtime,
      nodes,
      outstanding,
      payloadBytes,
      entriesPerSecond: Math.round(median(ran.map(wallRate))),
      entriesPerCpuSecond: Math.round(median(cpuRates)),
      spreadPercent: Math.round(spread(cpuRates) * 100),
      ratio: rounded(ratioOf(own, ran, cpuRate)),
      wallRatio: rounded(ratioOf(own, ran, wallRate)),
      costOfThree: three === undefined ? null : rounded(ratioOf(three, ran, cpuRate)),
      bytesPerEntry,
      load: rounded(loadavg()[0] ?? 0),
    }
  })
}

function ratioOf(own: readonly Ran[], other: readonly Ran[], rate: (ran: Ran) => number): number {
  return median(other.map((ran, turn) => rate(own[turn] ?? ran) / rate(ran)))
}

function cpuRate({ entries, cpuMicros }: Ran): number {
  return (entries * 1e6) / cpuMicros
}

function wallRate({ entries, wallMicros }: Ran): number {
  return (entries * 1e6) / wallMicros
}

function rounded(value: number): number {
  return Math.round(value * 100) / 100
}
