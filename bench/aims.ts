/** What the results of each benchmark are to be. Those beside other cores are in peers/aims.ts. */

import type { CodecResult } from './codec.bench.ts'
import type { CoreResult } from './core.bench.ts'
import type { GrowthResult } from './growth.bench.ts'
import type { KvResult } from './kv.bench.ts'
import type { RetainedResult } from './retained.bench.ts'
import type { SizeResult } from './size.bench.ts'
import type { StepResult } from './step.bench.ts'
import { type Aim, atLeast, atMost, ofMachine } from './verdict.ts'
import type { WalResult } from './wal.bench.ts'

/** Those that one result says something about, among all of its run. */
export type Aims<Result> = (result: Result, all: readonly Result[]) => readonly Aim[]

export const coreAims: Aims<CoreResult> = ({
  outstanding,
  coalesceAppends,
  entriesPerSecond,
  bytesPerEntry,
}) => {
  if (!coalesceAppends || (outstanding > 1 && outstanding < 64)) return []
  const [rate, bytes] = outstanding === 1 ? [300_000, 2500] : [1_000_000, 300]
  return [
    ofMachine(atLeast(`entries/s at ${outstanding}`, entriesPerSecond, rate)),
    atMost(`bytes allocated for each entry at ${outstanding}`, bytesPerEntry, bytes),
  ]
}

/** A message is encoded and decoded: both times together count. */
export const codecAims: Aims<CodecResult> = ({ codec, operation, entries }, all) => {
  if (!codec.startsWith('protobufjs') || entries !== 64 || operation !== 'decode') return []
  const timeOf = (name: string): number =>
    all.reduce((sum, one) => sum + (one.codec === name && one.entries === entries ? one.nsPerMessage : 0), 0)
  return [
    atLeast(
      `64 entries encoded and decoded, times as fast as ${codec}`,
      timeOf(codec) / timeOf('quorate'),
      3,
    ),
  ]
}

export const walAims: Aims<WalResult> = (result) => {
  if (result.what === 'open') return [ofMachine(atMost('ms to open the log', result.milliseconds, 2000))]
  const least = { 'bare file': 0.7, lmdb: 2 }[result.store]
  if (result.what === 'not run' || least === undefined) return []
  return [atLeast(`${result.calls}, times as fast as ${result.store}`, result.ratio, least)]
}

export const kvAims: Aims<KvResult> = ({ connections, quorate, timesEtcd, p99OfEtcd, p50LessSyncOfEtcd }) => {
  const failed = atMost(`puts that failed at ${connections}`, quorate.failed, 0)
  if (timesEtcd === null || p99OfEtcd === null || p50LessSyncOfEtcd === null) return [failed]
  return [
    failed,
    connections === 1
      ? atMost("p50 less one fdatasync at 1, as a part of etcd's", p50LessSyncOfEtcd, 0.5)
      : atLeast(`puts/s at ${connections}, times those of etcd`, timesEtcd, 3),
    atMost(`p99 at ${connections}, as a part of etcd's`, p99OfEtcd, 1),
  ]
}

export const growthAims: Aims<GrowthResult> = ({ what, outstanding, ratio, aim }) => [
  atMost(`${what}, at ${outstanding}`, ratio, aim),
]

export const retainedAims: Aims<RetainedResult> = ({ nodes, bytesPerEntry, bytesPerFurtherNode }) => [
  bytesPerFurtherNode === null
    ? atMost('bytes for each entry', bytesPerEntry, 80)
    : atMost(`bytes for each further node of ${nodes}`, bytesPerFurtherNode, 16),
]

export const stepAims: Aims<StepResult> = ({ what, nanoseconds, aim }) => [
  ofMachine(atMost(`ns for ${what}`, nanoseconds, aim)),
]

export const sizeAims: Aims<SizeResult> = ({ what, gzippedBytes, aim }) =>
  aim === null ? [] : [atMost(`bytes of ${what}`, gzippedBytes, aim)]
