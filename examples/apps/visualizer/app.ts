/** Application state and the render loop. Times are in microseconds unless a name ends in `Ms`. */

import type { Action, Recording, Target } from '../../../tools/sim/core/index.ts'
import { Caption } from './panels/caption.ts'
import { electionHint } from './panels/election-hint.ts'
import { initPresses } from './panels/presses.ts'
import { type Refusal, RefusalMessage } from './panels/refusal.ts'
import { Player } from './player.ts'
import type { Position } from './session/position.ts'
import { LiveSource } from './source/live.ts'
import { runEnded, SimSource } from './source/simulated.ts'
import { fullScope, type Scope } from './stage/scope.ts'
import { Stage } from './stage/stage.ts'
import { describeRecord, formatReason } from './trace/describe.ts'
import { withoutDepartedNodes } from './trace/membership.ts'
import type { TraceRecord } from './trace/record.ts'
import type { ClusterView } from './trace/view.ts'

/** The state that a panel renders. */
export interface Frame {
  readonly view: ClusterView
  readonly t: number
  readonly source: SimSource | LiveSource
  /** The node that the user has selected. */
  readonly selected: number | null
  readonly scope: Scope
  /** Why the user's last input had no effect. */
  readonly refusal: Refusal | null
}

export interface Panel {
  draw(frame: Frame): void
}

/** The interval at which panels follow playback. The stage is drawn in every frame. */
const panelIntervalMs = 100
/** How long a refusal stays during playback, which makes reasons such as a missing leader obsolete. */
const refusalMs = 8000

export class App {
  readonly player = new Player()
  readonly stage = new Stage()
  readonly panels: Panel[] = [new Caption(), new RefusalMessage()]
  source: SimSource | LiveSource
  selected: number | null = null
  /** The node to which the client sends its requests. */
  recipient: Target = 'leader'
  scope = fullScope
  /** Called after the simulator has accepted an action at time `t`. `before` has the future that it discards. */
  onAction: (before: SimSource, t: number) => void = () => {}
  #refusal: Refusal | null = null
  #refusedAtMs = 0
  #lastPanelsMs = -Infinity
  #lastFrameMs = 0

  constructor(recording: Recording) {
    this.source = new SimSource(recording)

    initPresses((control) => this.#explainIgnoredPress(control))
    // The next input clears a refusal. These listeners run before those that can refuse that input.
    for (const type of ['mousedown', 'keydown', 'input'])
      addEventListener(type, () => this.#clearRefusal(), { capture: true })
  }

  get view(): ClusterView {
    const { source, scope, player } = this
    const view = source.trace.view(player.t)
    if (source.kind === 'live') return withoutDepartedNodes(view)
    // A lesson or a failing run can be about a node that has been removed.
    const isFreePlay = scope === fullScope && !source.recording.checkRecovery
    return isFreePlay && view.violation === null ? withoutDepartedNodes(view) : view
  }

  get position(): Position {
    const { t, isPlaying } = this.player
    return { t, isPlaying, endTime: this.source.endTime }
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
   * Performs an action at the displayed time, and returns whether it was accepted. An accepted action in the
   * past discards the future. A refused action changes nothing, and its reason appears beside `control`.
   */
  act(action: Action, control: Element): boolean {
    const { source: current, player } = this
    const source =
      current.kind === 'simulated' && !current.isAtEnd(player.t) ? current.rewind(player.t) : current
    this.#clearRefusal()
    // An accepted request can fail later.
    const reason = source.act(action, (text) => this.refuse({ control, text }))
    if (reason !== null) {
      this.refuse({ control, text: `Refused: ${formatReason(reason)}`, action })
      return false
    }

    this.source = source
    // A live cluster shows the effect only in the present.
    if (source.kind === 'live') player.isPlaying = true
    this.seek(source.endTime)
    if (current.kind === 'simulated') this.onAction(current, player.t)
    return true
  }

  /** Shows why a control had no effect. */
  refuse(refusal: Refusal): void {
    this.#refusal = refusal
    this.#refusedAtMs = performance.now()
    this.redraw()
  }

  seek(t: number): void {
    this.player.seek(t, this.source)
    this.redraw()
  }

  togglePlayback(control: Element): void {
    const { source, player } = this
    if (!player.isPlaying && source.isFinished && player.t >= source.endTime)
      return this.refuse({ control, text: `Nothing to play: ${runEnded}` })

    player.isPlaying = !player.isPlaying
    this.redraw()
  }

  /** Pauses and moves to the next notable event. If there is none, changes nothing. */
  skip(control: Element): void {
    const { source, player } = this
    const isNotable = (record: TraceRecord): boolean => describeRecord(record)?.isNotable === true
    const findNext = (): TraceRecord | undefined =>
      source.trace.records.slice(source.trace.countAt(player.t)).find(isNotable)

    if (source.kind === 'simulated' && findNext() === undefined) source.advanceToRecord(isNotable)
    const next = findNext()
    if (next === undefined) {
      const reason = source.isFinished ? runEnded : 'nothing notable is about to happen'
      const hint = electionHint({ source, view: this.view, t: player.t })
      return this.refuse({ control, text: hint ?? `No next event: ${reason}` })
    }

    player.isPlaying = false
    this.seek(next.at)
  }

  /** Redraws every panel in the next frame. */
  redraw(): void {
    this.#lastPanelsMs = -Infinity
  }

  /** Advances playback. `now` is the animation frame's timestamp in milliseconds. */
  tick(now: number): void {
    this.player.tick(now - this.#lastFrameMs, this.source)
    this.#lastFrameMs = now
    if (this.player.isPlaying && now - this.#refusedAtMs > refusalMs) this.#refusal = null
  }

  draw(now: number): void {
    const { view, source, selected, scope } = this
    const frame = { view, t: this.player.t, source, selected, scope, refusal: this.#refusal }
    if (now - this.#lastPanelsMs >= panelIntervalMs) {
      this.#lastPanelsMs = now
      for (const panel of this.panels) panel.draw(frame)
    }
    this.stage.draw(frame)
  }

  /** Unlike other controls, those that send a request are pressed several times on purpose. */
  #explainIgnoredPress(control: Element): void {
    // If the first press was refused, its reason matters more.
    if (control.closest('#controls form') !== null && this.#refusal === null)
      this.refuse({ control, text: 'Presses in quick succession count as one. Wait a moment to send again.' })
  }

  #switchTo(source: SimSource | LiveSource): void {
    if (this.source instanceof LiveSource) this.source.close()
    this.source = source
    this.selected = null
    this.recipient = 'leader'
    this.#clearRefusal()
  }

  #clearRefusal(): void {
    this.#refusal = null
    this.redraw()
  }
}
