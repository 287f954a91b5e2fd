/**
 * `npm run visualizer:measure`: what a frame costs with nine nodes, 10,000 entries in each log and 500 messages in flight. Script, style
 * and layout on the main thread count; rasterising, which is done in software where there is no screen, does not.
 */

import type { CDPSession, Page } from 'playwright-core'
import { Site } from './site.ts'

const [nodes, entries, messages] = [9, 10_000, 500]
/** Milliseconds until the page is warm, and then measured. Frames are not counted in the page: that would be a frame's work, too. */
const [warm, measured] = [4000, 8000]
const budgetMs = 8

interface TraceEvent {
  readonly name: string
  readonly ph: string
  readonly ts: number
  readonly dur?: number
  /** Time of the processor in this thread: what other programs take is not in it. */
  readonly tdur?: number
}

/** Grows the logs, and fills the air; all through the facts that a session would tell. */
function load(page: Page): Promise<unknown> {
  return page.evaluate(
    ([count, length, flying]) => {
      const app = (globalThis as unknown as { visualizer: App }).visualizer
      const recording = app.simulated.recording
      app.open(
        { ...recording, setup: { ...recording.setup, voters: count, snapshotEvery: 1e9 }, script: [] },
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
        trace.push({ at, what: 'traced', node, event })
        trace.push({
          at,
          what: 'traced',
          node,
          event: { node, term: 12, type: 'committed', from: 0, to: length - 5 * node },
        })
      }
      for (let id = 0; id < flying; id++) {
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
          what: 'left',
          id: 1_000_000 + id,
          node: from,
          message,
          arrival: at + 2_000_000 + 1000 * id,
        })
      }
      app.seek(at)
      app.player.isPlaying = true
      app.player.slowness = 14
      return trace.facts.length
    },
    [nodes, entries, messages] as const,
  )
}

interface App {
  readonly simulated: { readonly recording: { readonly setup: object } }
  readonly source: {
    advance(t: number): void
    readonly trace: { readonly facts: unknown[]; push(fact: unknown): void }
  }
  readonly player: { isPlaying: boolean; slowness: number }
  open(recording: object, at: number | null): void
  seek(t: number): void
}

/** What the main thread did, frame by frame, in milliseconds. */
async function frames(page: Page): Promise<number[]> {
  const cdp: CDPSession = await page.context().newCDPSession(page)
  const events: TraceEvent[] = []
  cdp.on('Tracing.dataCollected', ({ value }) => {
    events.push(...(value as unknown as TraceEvent[]))
  })
  await cdp.send('Tracing.start', { categories: 'devtools.timeline,blink', transferMode: 'ReportEvents' })
  await page.waitForTimeout(measured)
  const done = new Promise<void>((resolve) => {
    cdp.once('Tracing.tracingComplete', () => {
      resolve()
    })
  })
  await cdp.send('Tracing.end')
  await done
  const costly = new Set(['FireAnimationFrame', 'UpdateLayoutTree', 'Layout', 'PrePaint'])
  const whole = events.filter(({ name, ph }) => ph === 'X' && costly.has(name)).sort((a, b) => a.ts - b.ts)
  const costs: number[] = []
  let end = 0
  for (const { name, ts, dur = 0, tdur = dur } of whole) {
    if (name === 'FireAnimationFrame') costs.push(0)
    // What is done in the middle of a script is in its time already.
    if (ts < end || costs.length === 0) continue
    costs[costs.length - 1] = (costs.at(-1) ?? 0) + tdur / 1000
    end = ts + dur
  }
  return costs.slice(1)
}

const say = (line: string): void => void process.stdout.write(`${line}\n`)

const site = await Site.start()
try {
  const page = await site.open()
  const facts = await load(page)
  await page.waitForTimeout(warm)
  const costs = (await frames(page)).sort((a, b) => a - b)
  const at = (part: number): number =>
    costs[Math.min(costs.length - 1, Math.floor(part * costs.length))] ?? Number.NaN
  say(
    `${nodes} nodes, ${entries} entries each, ${messages} messages in flight (${facts as number} facts), ${costs.length} frames`,
  )
  say(
    `script, style and layout per frame: p50 ${at(0.5).toFixed(2)} ms, p95 ${at(0.95).toFixed(2)} ms, p99 ${at(0.99).toFixed(2)} ms; budget ${budgetMs} ms at p95`,
  )
  for (const complaint of site.complaints) say(`the page says: ${complaint}`)
  process.exitCode = at(0.95) <= budgetMs && site.complaints.length === 0 ? 0 : 1
} finally {
  await site.stop()
}
