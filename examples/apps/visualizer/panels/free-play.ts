/**
 * Free play has one stored run. Each action in Free play saves it, and nothing else changes it. Every other
 * run is a visit, which shows the way back, and which replaces the stored run only if the user keeps it.
 * Once another tab has changed the stored run, the run in this tab is a visit too.
 */

import type { Recording, ScheduledAction } from '../../../../tools/sim/core/index.ts'
import type { App, Panel } from '../app.ts'
import { defaultRecording, firstElectionTime } from '../session/default-run.ts'
import { currentExperiment, setCurrentExperiment } from '../session/experiment.ts'
import { freePlayLink } from '../session/link.ts'
import { isSameRun, type OwnRun } from '../session/own-run.ts'
import { lookaheadStep, type SimSource } from '../source/simulated.ts'
import { Address } from './address.ts'
import { byId, h } from './dom.ts'
import { moveFocusOutOf } from './focus.ts'
import { addNotice, hideNotice, showNotice } from './notice.ts'
import { formatTime } from './timeline.ts'

/** A run that another has replaced, and the time at which Undo shows it. */
interface Replaced {
  readonly recording: Recording
  readonly endTime: number
}

export class FreePlay implements Panel {
  readonly #app: App
  readonly #ownRun: OwnRun
  readonly #address: Address
  readonly #visit = byId('visit')
  /** What the page shows. A lesson has its own way back, and a live cluster is no run. */
  #mode: 'own' | 'visit' | 'elsewhere' = 'elsewhere'

  constructor(app: App, ownRun: OwnRun) {
    this.#app = app
    this.#ownRun = ownRun
    this.#address = new Address(app, () => this.#onRunTooLong())
    app.onAction = (before, t) => this.#onAction(before, t)
    // The position may have changed since it was saved. `pagehide` is too late to change the history entry.
    addEventListener('beforeunload', () => {
      this.draw()
      this.#address.flush()
    })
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
    if (isLesson || source.kind === 'live') {
      this.#mode = 'elsewhere'
      return
    }

    const { recording, position } = this.#ownRun.load()
    // An experiment can start with the same recording as the stored run, such as one without actions.
    this.#mode = currentExperiment() === null && isSameRun(source.recording, recording) ? 'own' : 'visit'
    // A bookmark of the stored run does not tell how far it has been played.
    if (this.#mode === 'own') source.advance(position?.endTime ?? 0)
    this.#address.follow()
  }

  /** Returns to the start of an experiment, or else starts a new run with the same seed. */
  reset(): void {
    const { source } = this.#app
    if (source.kind === 'live') return
    const experiment = currentExperiment()
    const recording = experiment?.recording ?? defaultRecording(source.recording.config.seed)
    const t = experiment?.t ?? firstElectionTime(recording)
    this.#replace(recording, { t, isPlaying: experiment === null }, 'Reset has discarded the run')
  }

  draw(): void {
    this.#visitIfOutdated()
    if (this.#mode !== 'visit') moveFocusOutOf(this.#visit)
    this.#visit.hidden = this.#mode !== 'visit'
    if (this.#mode === 'own') this.#ownRun.savePosition(this.#app.position)
    this.#address.draw()
  }

  #onAction(before: SimSource, t: number): void {
    if (this.#mode === 'elsewhere') return

    // Another tab may have played the stored run further.
    const storedEnd = this.#mode === 'own' ? (this.#ownRun.position?.endTime ?? 0) : 0
    const endTime = Math.max(before.endTime, storedEnd)
    // Next event simulates slightly beyond the time that it shows.
    if (endTime - t > lookaheadStep || this.#actionsOnlyIn(before).length > 0) {
      this.#address.branch()
      this.#offerUndo(
        { recording: before.recording, endTime },
        `Acting in the past has discarded the run after ${formatTime(t)}`,
      )
    }
    this.#save()
  }

  #keep(): void {
    const { recording, position } = this.#ownRun.load()
    this.#mode = 'own'
    setCurrentExperiment(null)
    hideNotice()
    if (recording.script.length > 0)
      this.#offerUndo(
        { recording, endTime: position?.endTime ?? 0 },
        'This run has replaced your earlier one',
      )
    // An earlier warning was about the run that this one replaces.
    this.#save({ hasWarned: false })
    this.#app.redraw()
  }

  /** Shows another run in the same mode. @param loss - The notice if that discards actions. */
  #replace(recording: Recording, { t, isPlaying }: { t: number; isPlaying: boolean }, loss: string): void {
    const app = this.#app
    const before = app.source
    if (before.kind === 'live') return
    this.#address.branch()
    app.open(recording, t)
    app.player.isPlaying = isPlaying

    if (this.#actionsOnlyIn(before).length > 0) this.#offerUndo(before, loss)
    this.#save()
  }

  /** Stores the user's own run. If the browser refuses, a notice says so once. */
  #save({ hasWarned }: { hasWarned: boolean } = { hasWarned: this.#ownRun.isUnsaved }): void {
    this.#visitIfOutdated()
    const { source, position } = this.#app
    if (this.#mode !== 'own' || source.kind === 'live') return

    this.#ownRun.save(source.recording, position)
    if (this.#ownRun.isUnsaved && !hasWarned)
      addNotice(
        'Your run is not being saved: browser storage is full or blocked. To keep it, use Share this run.',
      )
  }

  #visitIfOutdated(): void {
    if (this.#mode !== 'own' || !this.#ownRun.isOutdated) return
    this.#mode = 'visit'
    showNotice('Your run has changed in another tab. This version is now a visit, and is not saved.')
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

  /** Returns the actions that the run on the page lacks. */
  #actionsOnlyIn({ recording }: Replaced): readonly ScheduledAction[] {
    const { source } = this.#app
    const textOf = ({ at, action }: ScheduledAction): string => JSON.stringify([at, action])
    const kept = new Set(source.kind === 'live' ? [] : source.recording.script.map(textOf))
    return recording.script.filter((scheduled) => !kept.has(textOf(scheduled)))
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
