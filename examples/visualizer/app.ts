/** Application state and the render loop. Times are in microseconds unless a name ends in `Ms`. */

import type { Action, Recording } from '../../tools/core-sim/index.ts'
import { byId, h, setText } from './panels/dom.ts'
import { Player } from './player.ts'
import { Branches } from './session/branches.ts'
import type { LiveSource } from './source/live.ts'
import { SimSource } from './source/simulated.ts'
import type { Source } from './source/source.ts'
import type { SafetyProperty } from './panels/indicators.ts'
import { type Selection, Stage } from './stage/stage.ts'
import { formatAction, describeRecord, formatReason } from './trace/describe.ts'
import { type ClusterView, leaderOf } from './trace/view.ts'
import { nodeName } from './trace/names.ts'

/** The state that a panel renders. */
export interface Frame {
  readonly view: ClusterView
  readonly t: number
  readonly source: Source
  readonly selection: Selection
}

export interface Panel {
  draw(frame: Frame): void
}

/** Frequent record types that never become a caption. Skipping them avoids formatting them. */
const routineTypes = new Set([
  'sent',
  'delayed',
  'arrived',
  'received',
  'status',
  'synced',
  'applied',
  'lost',
])

/** The minimum delay between one panel's redraw and the next panel's. */
const redrawIntervalMs = 11

export class App {
  readonly player = new Player()
  readonly stage = new Stage()
  /** The logs' accessible label and the caption are refreshed like panels. */
  readonly #panels: Panel[] = [
    {
      draw: ({ view }) => {
        this.stage.describeLogs(view)
      },
    },
    {
      draw: () => {
        this.#updateCaption(performance.now())
      },
    },
  ]
  #panelIndex = 0
  #branches: Branches<SimSource>
  #live: LiveSource | null = null
  selection: Selection = { node: null, flight: null, property: null }
  #lastDrawMs = -Infinity
  #lastFrameMs = 0
  #caption = ''
  #holdCaptionUntilMs = -1
  /** Called when the run, branch or source changes. */
  readonly #switchListeners: (() => void)[] = []
  #needsRedraw = true
  /** Called when an item is selected, but not when the selection is cleared. */
  onSelect: (selection: Partial<Selection>) => void = () => {}
  /** While this returns true, the caption omits the latest event, because other text explains the stage. */
  isExplained: () => boolean = () => false

  constructor(recording: Recording) {
    this.#branches = new Branches(new SimSource(recording))
  }

  get source(): Source {
    return this.#live ?? this.#branches.active.value
  }

  get branches(): Branches<SimSource> {
    return this.#branches
  }

  get live(): LiveSource | null {
    return this.#live
  }

  /** The active branch, or `null` in live mode. */
  get simulated(): SimSource | null {
    return this.#live === null ? this.#branches.active.value : null
  }

  get view(): ClusterView {
    return this.source.trace.view(this.player.t)
  }

  get frame(): Frame {
    return { view: this.view, t: this.player.t, source: this.source, selection: this.selection }
  }

  add(panel: Panel): void {
    this.#panels.push(panel)
  }

  onSwitch(listener: () => void): void {
    this.#switchListeners.push(listener)
  }

  /** Opens a recording, paused at `at` if given. If its config is invalid, throws and keeps the current run. */
  open(recording: Recording, at: number | null): void {
    const root = new SimSource(recording)
    this.#live?.close()
    this.#live = null
    this.#branches = new Branches(root)
    this.#holdCaptionUntilMs = -1
    this.selection = { node: null, flight: null, property: null }
    if (recording.checkRecovery) root.advance(Number.MAX_SAFE_INTEGER)
    this.player.isPlaying = !recording.checkRecovery && at === null
    this.player.seek(at ?? (recording.checkRecovery ? root.endTime : 0), root)
    this.#notifySwitch()
  }

  /** Switches to a live cluster. */
  attach(live: LiveSource): void {
    this.#live?.close()
    this.#live = live
    this.selection = { node: null, flight: null, property: null }
    this.player.isPlaying = true
    this.player.t = live.endTime
    this.#notifySwitch()
  }

  selectBranch(id: number): void {
    const branch = this.#branches.select(id)
    this.player.seek(Math.min(this.player.t, branch.value.endTime), branch.value)
    // Stop showing any announcement made on the previous branch.
    this.#holdCaptionUntilMs = -1
    this.#notifySwitch()
  }

  /** Performs an action at the displayed time, branching if that is in the past. Returns an error or `null`. */
  act(action: Action): string | null {
    if (this.#live !== null) {
      const error = this.#live.act(action)
      if (error !== null) return this.announce(error)
      // The effect is visible only in the present.
      this.player.isPlaying = true
      return null
    }
    let branch = this.#branches.active.value
    const { t } = this.player
    if (branch.isLookahead(t)) branch = this.#branches.replaceActive(branch.fork(t))
    if (branch.isAtEnd(t)) {
      branch.advance(t)
      const rejection = branch.act(action)
      this.player.t = branch.endTime
      this.redraw()
      if (rejection !== null) return this.announce(`Action rejected: ${formatReason(rejection)}`)
      // Stop showing the error message of any previous action.
      this.#holdCaptionUntilMs = -1
      return null
    }
    const forked = branch.fork(t)
    const rejection = forked.act(action)
    if (rejection !== null) return this.announce(`Action rejected: ${formatReason(rejection)}`)
    this.#branches.fork(forked.endTime, formatAction(action), forked)
    this.player.t = forked.endTime
    this.#notifySwitch()
    this.announce(`New branch: ${formatAction(action)}`)
    return null
  }

  /** Disconnects a node from all peers. Nodes that are already isolated stay isolated. */
  isolate(id: number): void {
    const { nodes, links } = this.view
    const countCutLinks = (from: number): number =>
      links.filter((link) => link.isCut && link.from === from).length
    const isolated = nodes.filter((node) => node.id !== id && countCutLinks(node.id) === nodes.length - 1)
    this.act({ kind: 'partition', groups: [...isolated, { id }].map((node) => [node.id]) })
  }

  seek(t: number): void {
    this.player.seek(t, this.source)
    this.redraw()
  }

  /** Pauses and moves one event forward or back. */
  step(direction: 1 | -1): void {
    this.player.isPlaying = false
    const { trace } = this.source
    if (direction === 1)
      this.player.stepTo(this.source, (after) => trace.records[trace.countAt(after)]?.at ?? null)
    else {
      const current = trace.records[trace.countAt(this.player.t) - 1]?.at ?? 0
      const before = trace.countAt(current - 1)
      this.player.t = this.player.t > current ? current : (trace.records[before - 1]?.at ?? 0)
    }
    this.redraw()
  }

  /** Pauses and moves to the next notable event. */
  skip(): void {
    this.player.isPlaying = false
    const { notableTimes } = this.source.trace.series
    const found = this.player.stepTo(this.source, (after) => notableTimes.find((at) => at > after) ?? null)
    if (!found) this.announce('No notable event ahead')
    this.redraw()
  }

  select(selection: Partial<Selection>): void {
    this.selection = { ...this.selection, ...selection }
    if (Object.values(selection).some((value) => value !== null)) this.onSelect(selection)
    this.redraw()
  }

  showProperty(property: SafetyProperty): void {
    this.select({ property })
  }

  /** Shows `text` in the caption and announces it to screen readers. Returns `text`. */
  announce(text: string): string {
    setText(byId('live-region'), text)
    this.#caption = text
    this.#holdCaptionUntilMs = performance.now() + 2500
    this.#drawCaption(text)
    return text
  }

  /** Redraws every panel in the next frame. */
  redraw(): void {
    this.#needsRedraw = true
  }

  /** Advances playback and draws. `now` is the animation frame's timestamp in milliseconds. */
  tick(now: number): void {
    const { player, source } = this
    player.tick(now - this.#lastFrameMs, source)
    this.#lastFrameMs = now
    this.draw(now)
  }

  draw(now: number): void {
    const { frame } = this
    this.simulated?.markDisplayed(frame.t)
    this.stage.draw(frame.view, frame.t, this.tickMicros, this.selection)
    if (this.#needsRedraw) {
      this.#needsRedraw = false
      for (const panel of this.#panels) panel.draw(frame)
    } else if (now - this.#lastDrawMs >= redrawIntervalMs) {
      // Redraw one panel per frame to spread out the layout cost.
      this.#lastDrawMs = now
      this.#panelIndex = (this.#panelIndex + 1) % this.#panels.length
      this.#panels[this.#panelIndex]?.draw(frame)
    }
  }

  get tickMicros(): number {
    // A live feed does not report the tick, so assume that of a RaftNode with the default heartbeat interval.
    return (this.simulated?.recording.config.tickMs ?? 20) * 1000
  }

  #notifySwitch(): void {
    for (const listener of this.#switchListeners) listener()
    this.stage.hideTooltip()
    this.redraw()
  }

  /** Shows the most recent notable event, unless an announcement is still on display. */
  #updateCaption(now: number): void {
    if (now < this.#holdCaptionUntilMs) return
    const { trace, kind } = this.source
    let text =
      kind === 'live' && this.view.nodes.length === 0
        ? 'No node has responded yet. Start a cluster with: npm run kv -- up --nodes 3 --faults'
        : ''
    for (
      let index = trace.countAt(this.player.t) - 1, scanned = 0;
      index >= 0 && scanned < 400;
      index--, scanned++
    ) {
      const record = trace.records[index]
      if (record === undefined || routineTypes.has(record.type)) continue
      const description = describeRecord(record)
      if (description?.isNotable !== true) continue
      text = description.text
      break
    }
    const leader = leaderOf(this.view)
    if (text === '' && leader !== null)
      text = `${nodeName(leader.id)} is the leader. Its heartbeats reset the followers’ election timers.`
    if (this.isExplained()) text = ''
    if (text === this.#caption) return
    // During playback, captions change too often to be read aloud.
    if (!this.player.isPlaying && text !== '') setText(byId('live-region'), text)
    this.#caption = text
    this.#drawCaption(text)
  }

  #drawCaption(text: string): void {
    const [, subject = '', rest = text] = /^(n\d+) (.*)$/.exec(text) ?? []
    byId('caption').replaceChildren(...(subject === '' ? [] : [h('b', {}, `${subject} `)]), rest)
  }
}
