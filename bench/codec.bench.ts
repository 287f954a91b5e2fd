/** Compares the CPU time to encode and decode a MsgApp with that of general-purpose protobuf libraries. */

import { type CodecCase, codecCases } from './codec-peers/codecs.ts'
import { atLeast, type Benchmark } from './report.ts'
import { interquartileSpread, median, medianRatio, roundTo } from './statistics.ts'

interface CodecResult {
  readonly bench: 'codec'
  readonly codec: string
  readonly operation: 'encode' | 'decode' | 'encode + decode'
  readonly entries: number
  readonly payloadBytes: number
  /** Median CPU time, including garbage collection. */
  readonly nsPerMessage: number
  /** Half the interquartile range, as a percentage of the median. */
  readonly spreadPercent: number
  /** Speedup of quorate over this codec: the median of the per-turn ratios. */
  readonly ratio: number
}

/** Nanoseconds per message in each turn, by codec name. */
type Timings = Map<string, number[]>

const payloadBytes = 100
const turns = 15
const microsPerTurn = 40_000

/** Keeps results reachable so that the compiler cannot eliminate the measured calls. */
const sink: { last: unknown } = { last: null }

export const codecBenchmark: Benchmark<CodecResult> = {
  run,
  targetsAreAdvisory: true,
  rows: ({ entries, operation, codec, nsPerMessage, spreadPercent, ratio }) => [
    { entries, operation, codec, 'ns/message': nsPerMessage, '± %': spreadPercent, 'quorate speedup': ratio },
  ],
  targets: ({ codec, operation, entries, ratio }) =>
    codec.startsWith('protobufjs') && operation === 'encode + decode' && entries === 64
      ? [atLeast(`speedup over ${codec}, ${operation}, ${entries} entries`, ratio, 3)]
      : [],
}

function run(report: (result: CodecResult) => void): void {
  for (const entries of [64, 1, 0]) {
    const cases = codecCases(entries, payloadBytes)
    assertSameEncoding(cases)
    const encode = measure(cases, 'encode')
    const decode = measure(cases, 'decode')
    const total: Timings = new Map()
    for (const [codec, times] of decode)
      total.set(
        codec,
        times.map((time, turn) => time + (encode.get(codec)?.[turn] ?? Number.NaN)),
      )

    for (const [operation, timings] of [
      ['encode', encode],
      ['decode', decode],
      ['encode + decode', total],
    ] as const)
      for (const [codec, times] of timings)
        report({
          bench: 'codec',
          codec,
          operation,
          entries,
          payloadBytes,
          nsPerMessage: Math.round(median(times)),
          spreadPercent: Math.round(interquartileSpread(times) * 100),
          ratio: roundTo(medianRatio(times, timings.get('quorate') ?? []), 2),
        })
  }
}

/** Times the codecs in alternating turns, rotating which one goes first. */
function measure(cases: readonly CodecCase[], operation: 'encode' | 'decode'): Timings {
  const actions = cases.map(({ codec, [operation]: action }) => ({ codec, action }))
  const timings: Timings = new Map(actions.map(({ codec }) => [codec, []]))
  // Warm up.
  for (const { action } of actions) nsPerCall(action, 5 * microsPerTurn)
  for (let turn = 0; turn < turns; turn++)
    for (const offset of actions.keys()) {
      const { codec, action } = actions[(turn + offset) % actions.length] as (typeof actions)[number]
      timings.get(codec)?.push(nsPerCall(action, microsPerTurn))
    }
  return timings
}

function nsPerCall(action: () => unknown, cpuMicros: number): number {
  const callsPerClockRead = 200
  // Refill the CPU caches after the previous codec's turn.
  for (let i = 0; i < callsPerClockRead; i++) sink.last = action()
  const start = process.cpuUsage()
  let calls = 0
  let elapsed = 0
  while (elapsed < cpuMicros) {
    for (let i = 0; i < callsPerClockRead; i++) sink.last = action()
    calls += callsPerClockRead
    const { user, system } = process.cpuUsage(start)
    elapsed = user + system
  }
  return (elapsed * 1000) / calls
}

function assertSameEncoding(cases: readonly CodecCase[]): void {
  const expected = Buffer.from((cases[0] as CodecCase).encode())
  for (const codecCase of cases)
    if (!expected.equals(codecCase.encode()))
      throw new Error(`${codecCase.codec} and quorate encode the message differently`)
}
