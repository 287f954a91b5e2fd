/**
 * Reports frame times with nine nodes, 10,000 entries per log and 500 messages in flight. It measures main-thread
 * script, style and layout. Rasterization is excluded, because headless Chromium does it in software.
 */

import type { CDPSession, Page } from 'playwright-core'
import { Site } from './site.ts'

const [nodes, entries, messages] = [9, 10_000, 500]
const [warmupMs, measureMs] = [4000, 8000]

interface TraceEvent {
  readonly name: string
  readonly ph: string
  readonly ts: number
  readonly dur?: number
  /** Thread CPU time, which excludes other processes. */
  readonly tdur?: number
}

/** Injects synthetic entries and messages into the trace. Returns the number of records. */
function injectLoad(page: Page): Promise<unknown> {
  return page.evaluate(
    ([count, length, inFlight]) => {
      const app = (globalThis as unknown as { visualizer: App }).visualizer
      const recording = app.simulated.recording
      app.open(
        { ...recording, config: { ...recording.config, voters: count, snapshotEvery: 1e9 }, script: [] },
        null,
      )
      app.source.advance(3_000_000)
      const { trace } = app.source
      const at = 3_000_000
      const log = Array.from({ length }, (_, i) => ({
        type: 'EntryNormal',
        index: i + 10,
        term: 1 + Math.floor(i / 900),
        data: new Uint8Array(8),
      }))
      for (let node = 1; node <= count; node++) {
        const event = { node, term: 12, type: 'entriesAppended', entries: log, truncatedFrom: null }
        trace.push({ at, type: 'traced', node, event })
        trace.push({
          at,
          type: 'traced',
          node,
          event: { node, term: 12, type: 'committed', from: 0, to: length - 5 * node },
        })
      }
      for (let id = 0; id < inFlight; id++) {
        const from = 1 + (id % count)
        const to = 1 + ((id + 1 + (id % (count - 1))) % count)
        const message = {
          type: id % 3 === 0 ? 'MsgApp' : id % 3 === 1 ? 'MsgAppResp' : 'MsgHeartbeat',
          from,
          to,
          term: 1,
          session: 1,
          prevLogIndex: 1,
          prevLogTerm: 1,
          entries: [],
          commit: 1,
          reject: false,
          match: 1,
          context: null,
        }
        trace.push({
          at,
          type: 'sent',
          id: 1_000_000 + id,
          node: from,
          message,
          arrival: at + 2_000_000 + 1000 * id,
        })
      }
      app.seek(at)
      app.player.isPlaying = true
      app.player.slowdown = 14
      return trace.records.length
    },
    [nodes, entries, messages] as const,
  )
}

interface App {
  readonly simulated: { readonly recording: { readonly config: object } }
  readonly source: {
    advance(t: number): void
    readonly trace: { readonly records: unknown[]; push(record: unknown): void }
  }
  readonly player: { isPlaying: boolean; slowdown: number }
  open(recording: object, at: number | null): void
  seek(t: number): void
}

/** Returns the main-thread time of each frame, in milliseconds. */
async function measureFrames(page: Page): Promise<number[]> {
  const cdp: CDPSession = await page.context().newCDPSession(page)
  const events: TraceEvent[] = []
  cdp.on('Tracing.dataCollected', ({ value }) => {
    events.push(...(value as unknown as TraceEvent[]))
  })
  await cdp.send('Tracing.start', { categories: 'devtools.timeline,blink', transferMode: 'ReportEvents' })
  await page.waitForTimeout(measureMs)
  const done = new Promise<void>((resolve) => {
    cdp.once('Tracing.tracingComplete', () => {
      resolve()
    })
  })
  await cdp.send('Tracing.end')
  await done
  const measuredTypes = new Set(['FireAnimationFrame', 'UpdateLayoutTree', 'Layout', 'PrePaint'])
  const spans = events
    .filter(({ name, ph }) => ph === 'X' && measuredTypes.has(name))
    .sort((a, b) => a.ts - b.ts)
  const frameTimes: number[] = []
  let end = 0
  for (const { name, ts, dur = 0, tdur = dur } of spans) {
    if (name === 'FireAnimationFrame') frameTimes.push(0)
    // Skip nested events, which are included in their parent's duration.
    if (ts < end || frameTimes.length === 0) continue
    frameTimes[frameTimes.length - 1] = (frameTimes.at(-1) ?? 0) + tdur / 1000
    end = ts + dur
  }
  return frameTimes.slice(1)
}

const print = (line: string): void => void process.stdout.write(`${line}\n`)

const site = await Site.start()
try {
  const page = await site.open()
  const records = await injectLoad(page)
  await page.waitForTimeout(warmupMs)
  const frameTimes = (await measureFrames(page)).sort((a, b) => a - b)
  const quantile = (fraction: number): number =>
    frameTimes[Math.min(frameTimes.length - 1, Math.floor(fraction * frameTimes.length))] ?? Number.NaN
  print(
    `${nodes} nodes, ${entries} entries each, ${messages} messages in flight (${records as number} records), ${frameTimes.length} frames`,
  )
  print(
    `script, style and layout per frame: p50 ${quantile(0.5).toFixed(2)} ms, p95 ${quantile(0.95).toFixed(2)} ms, p99 ${quantile(0.99).toFixed(2)} ms`,
  )
  for (const error of site.errors) print(`page error: ${error}`)
  process.exitCode = site.errors.length === 0 ? 0 : 1
} finally {
  await site.stop()
}
