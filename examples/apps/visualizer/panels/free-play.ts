/**
 * Free play has one stored run. Each action in Free play saves it, and nothing else changes it. Every other
 * run is a visit, which shows the way back, and which replaces the stored run only if the user keeps it.
 */

import type { Recording, ScheduledAction } from '../../../../tools/sim/core/index.ts'
import type { App, Panel } from '../app.ts'
import { defaultRecording, firstElectionTime } from '../session/default-run.ts'
import { freePlayLink } from '../session/link.ts'
import {
  isOwnRun,
  loadOwnPosition,
  loadOwnRun,
  type Position,
  saveOwnPosition,
  saveOwnRun,
} from '../session/own-run.ts'
import { lookaheadStep, type SimSource } from '../source/simulated.ts'
import { Address } from './address.ts'
import { byId, h } from './dom.ts'
import { hideNotice, showNotice } from './notice.ts'
import { formatTime } from './timeline.ts'

/** A run that another has replaced, and the time at which Undo shows it. */
interface Replaced {
  readonly recording: Recording
  readonly endTime: number
}

export class FreePlay implements Panel {
  readonly #app: App
  readonly #address: Address
  readonly #visit = byId('visit')
  /** What the page shows. A lesson has its own way back, and a live cluster is no run. */
  #mode: 'own' | 'visit' | 'elsewhere' = 'elsewhere'

  constructor(app: App) {
    this.#app = app
    this.#address = new Address(app, () => this.#onRunTooLong())
    app.onAction = (before, t) => this.#onAction(before, t)
    this.#visit.append(
      h('span', {}, 'You are visiting', h('span', {}, ' this run. Your own run stays in Free play.')),
      h('button', { class: 'plain', onclick: () => this.#keep() }, 'Keep as my run'),
      h('a', { href: freePlayLink }, 'Free play'),
    )
  }

  /** Must be called when the address has changed. */
  leave(): void {
    this.#address.leave()
  }

  /** Must be called as soon as the page has opened an address. */
  enter({ isLesson }: { readonly isLesson: boolean }): void {
    const { source } = this.#app
    if (isLesson || source.kind === 'live') this.#mode = 'elsewhere'
    else {
      this.#mode = isOwnRun(source.recording) ? 'own' : 'visit'
      this.#address.follow()
    }
  }

  /** Starts a new run with the same seed. */
  reset(): void {
    const { source } = this.#app
    if (source.kind === 'live') return
    const recording = defaultRecording(source.recording.config.seed)
    this.#replace(
      recording,
      { t: firstElectionTime(recording), isPlaying: true },
      'Reset has discarded the run',
    )
  }

  draw(): void {
    this.#visit.hidden = this.#mode !== 'visit'
    if (this.#mode === 'own') saveOwnPosition(this.#app.player)
    this.#address.draw()
  }

  #onAction(before: SimSource, t: number): void {
    if (this.#mode === 'elsewhere') return
    this.#save()

    // Next event simulates slightly beyond the time that it shows.
    const hasDiscarded = before.endTime - t > lookaheadStep || this.#actionsOnlyIn(before).length > 0
    if (!hasDiscarded) return
    this.#address.branch()
    this.#offerUndo(before, `Acting in the past has discarded the run after ${formatTime(t)}`)
  }

  #keep(): void {
    const before = { recording: loadOwnRun(), endTime: loadOwnPosition()?.t ?? 0 }
    this.#mode = 'own'
    this.#save()
    this.#app.redraw()
    if (before.recording.script.length > 0) this.#offerUndo(before, 'This run has replaced your earlier one')
  }

  /** Shows another run in the same mode. @param loss - The notice if that discards actions. */
  #replace(recording: Recording, { t, isPlaying }: Position, loss: string): void {
    const app = this.#app
    const before = app.source
    if (before.kind === 'live') return
    this.#address.branch()
    app.open(recording, t)
    app.player.isPlaying = isPlaying
    this.#save()

    if (this.#actionsOnlyIn(before).length > 0) this.#offerUndo(before, loss)
  }

  #save(): void {
    const { source, player } = this.#app
    if (this.#mode !== 'own' || source.kind === 'live') return
    saveOwnRun(source.recording)
    saveOwnPosition(player)
  }

  #offerUndo(replaced: Replaced, loss: string): void {
    const { recording, endTime } = replaced
    const actions = this.#actionsOnlyIn(replaced)
    const undo = (): void => {
      hideNotice()
      this.#replace(recording, { t: endTime, isPlaying: false }, 'The earlier run has replaced the newer one')
    }
    showNotice(
      actions.length === 0 ? `${loss}.` : `${loss}, with ${formatActions(actions)}.`,
      h('button', { onclick: undo }, 'Undo'),
    )
  }

  /** Returns the actions that the run on the page lacks. A rewound run shares the objects of its past. */
  #actionsOnlyIn({ recording }: Replaced): readonly ScheduledAction[] {
    const { source } = this.#app
    const kept = new Set(source.kind === 'live' ? [] : source.recording.script)
    return recording.script.filter((scheduled) => !kept.has(scheduled))
  }

  #onRunTooLong(): void {
    // Otherwise a reload would open the last link, as a visit.
    if (this.#mode === 'own') history.replaceState(null, '', freePlayLink)
    else
      showNotice('This run is too long for a link. Unless you keep it, a reload loses your further actions.')
  }
}

/** Counts actions, as in `2 writes and 1 other action`. */
function formatActions(actions: readonly ScheduledAction[]): string {
  const count = (n: number, noun: string): string => `${n} ${noun}${n === 1 ? '' : 's'}`
  const writes = actions.filter(({ action }) => action.kind === 'submit').length
  const others = actions.length - writes
  if (writes === 0) return count(others, 'action')
  return others === 0
    ? count(writes, 'write')
    : `${count(writes, 'write')} and ${count(others, 'other action')}`
}
