/** Application state and the render loop. Times are in microseconds unless a name ends in `Ms`. */

import type { Action, Recording } from '../../../tools/sim/core/index.ts'
import { Caption } from './panels/caption.ts'
import { Player } from './player.ts'
import { LiveSource } from './source/live.ts'
import { SimSource } from './source/simulated.ts'
import { fullScope, type Scope } from './stage/scope.ts'
import { Stage } from './stage/stage.ts'
import { describeRecord, formatReason } from './trace/describe.ts'
import type { ClusterView } from './trace/view.ts'

/** The state that a panel renders. */
export interface Frame {
  readonly view: ClusterView
  readonly t: number
  readonly source: SimSource | LiveSource
  /** The node that the user has selected. */
  readonly selected: number | null
  readonly scope: Scope
}

export interface Panel {
  draw(frame: Frame): void
}

/** The interval at which panels follow playback. The stage is drawn in every frame. */
const panelIntervalMs = 100

export class App {
  readonly player = new Player()
  readonly stage = new Stage()
  readonly caption = new Caption()
  readonly panels: Panel[] = [this.caption]
  source: SimSource | LiveSource
  selected: number | null = null
  scope = fullScope
  #lastPanelsMs = -Infinity
  #lastFrameMs = 0

  constructor(recording: Recording) {
    this.source = new SimSource(recording)
  }

  get view(): ClusterView {
    return this.source.trace.view(this.player.t)
  }

  /**
   * Opens a recording, paused at `at` if given. If its config is invalid, throws and keeps the current run.
   */
  open(recording: Recording, at: number | null): void {
    const source = new SimSource(recording)
    this.#switchTo(source)
    if (recording.checkRecovery && at === null) source.advance(Number.MAX_SAFE_INTEGER)
    this.player.isPlaying = !recording.checkRecovery && at === null
    this.player.seek(at ?? source.endTime, source)
  }

  /** Switches to a live cluster. */
  attach(live: LiveSource): void {
    this.#switchTo(live)
    this.player.isPlaying = true
    this.player.t = live.endTime
  }

  /**
   * Performs an action at the displayed time, and returns whether it was accepted. Acting in the past
   * discards the future.
   */
  act(action: Action): boolean {
    const { t } = this.player
    if (this.source.kind === 'simulated' && !this.source.isAtEnd(t)) this.source = this.source.rewind(t)
    const rejection = this.source.act(action)
    // A live cluster shows the effect only in the present.
    if (this.source.kind === 'live') this.player.isPlaying = true
    this.seek(this.source.endTime)
    this.caption.announce(rejection === null ? null : `Action rejected: ${formatReason(rejection)}`)
    return rejection === null
  }

  seek(t: number): void {
    this.player.seek(t, this.source)
    this.redraw()
  }

  togglePlayback(): void {
    this.player.isPlaying = !this.player.isPlaying
    this.redraw()
  }

  /** Pauses and moves to the next notable event. */
  skip(): void {
    this.player.isPlaying = false
    const { trace } = this.source
    const next = (after: number): number | null =>
      trace.records.slice(trace.countAt(after)).find((record) => describeRecord(record)?.isNotable)?.at ??
      null
    this.caption.announce(this.player.stepTo(this.source, next) ? null : 'No notable event ahead')
    this.redraw()
  }

  /** Redraws every panel in the next frame. */
  redraw(): void {
    this.#lastPanelsMs = -Infinity
  }

  /** Advances playback. `now` is the animation frame's timestamp in milliseconds. */
  tick(now: number): void {
    this.player.tick(now - this.#lastFrameMs, this.source)
    this.#lastFrameMs = now
  }

  draw(now: number): void {
    const { view, source, selected, scope } = this
    const frame = { view, t: this.player.t, source, selected, scope }
    if (now - this.#lastPanelsMs >= panelIntervalMs) {
      this.#lastPanelsMs = now
      for (const panel of this.panels) panel.draw(frame)
    }
    this.stage.draw(frame)
  }

  #switchTo(source: SimSource | LiveSource): void {
    if (this.source instanceof LiveSource) this.source.close()
    this.source = source
    this.selected = null
    this.caption.announce(null)
    this.redraw()
  }
}
