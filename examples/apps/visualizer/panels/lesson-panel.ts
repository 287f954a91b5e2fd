/** Shows the caption and buttons of the open lesson, and pauses playback at each of its steps. */

import { LinkError, runLink } from '../../../../tools/sim/run-link.ts'
import type { App } from '../app.ts'
import { lessons } from '../lessons/index.ts'
import { type Lesson, type Pause, runLesson, scopeAt, type Step, textOf } from '../lessons/lesson.ts'
import { defaultSlowdown } from '../player.ts'
import { setCurrentExperiment } from '../session/experiment.ts'
import { freePlayLink, lessonLink } from '../session/link.ts'
import { fullScope } from '../stage/scope.ts'
import { byId, h, render, setAttr, setText } from './dom.ts'
import { ruleSwitch } from './rule-switch.ts'
import { safetyBadge } from './safety.ts'

/** The maximum playback time between two steps, in microseconds of real time. */
const maxStepWait = 4_000_000

/** `away` means that the user has changed or moved the run, so that the caption no longer describes it. */
type State = 'at-step' | 'playing' | 'away'

interface OpenLesson {
  readonly lesson: Lesson
  readonly pauses: readonly Pause[]
  /** The index of the step whose caption is shown. */
  index: number
}

export class LessonPanel {
  readonly #app: App
  #open: OpenLesson | null = null
  /** The state that was last rendered. */
  #state: State = 'at-step'
  readonly #element = byId('lesson')
  readonly #caption = h('p', { 'aria-live': 'polite' })
  readonly #switch = h('div', {})
  readonly #count = h('span', { class: 'count' })
  readonly #back = h('button', { id: 'back', 'data-steps': true, onclick: () => this.back() }, 'Back')
  readonly #continue = h('button', {
    id: 'continue',
    'data-steps': true,
    class: 'main',
    onclick: () => this.forward(),
  })
  readonly #explore = h(
    'button',
    { id: 'explore', class: 'plain', onclick: () => void this.#experiment() },
    'Experiment',
  )

  constructor(app: App) {
    this.#app = app
    this.#explore.title = 'Try your own actions on this run'
    const buttons = h('div', { class: 'buttons' }, this.#back, this.#count, this.#explore, this.#continue)
    this.#element.append(h('div', { class: 'step' }, this.#caption, this.#switch), buttons)
  }

  get isOpen(): boolean {
    return this.#open !== null
  }

  /**
   * @param step - Counts from 1.
   * @throws LinkError if the lesson or the step does not exist
   */
  open(name: string, step: number): void {
    const lesson = lessons.find((item) => item.name === name)
    if (lesson === undefined)
      throw new LinkError(`There is no lesson "${name.slice(0, 40)}". Choose one under Lessons.`)
    if (lesson.steps[step - 1] === undefined)
      throw new LinkError(`The lesson "${name}" has steps 1 to ${lesson.steps.length}`)
    this.#open = { lesson, pauses: runLesson(lesson), index: 0 }
    setAttr(document.body, 'data-mode', lesson.isAboutLogs === true ? 'lesson logs' : 'lesson')
    setText(byId('lesson-title'), lesson.title)
    // The introduction has as few controls as possible.
    this.#explore.hidden = lesson === lessons[0]
    this.#showStep(this.#open, step - 1)
  }

  close(): void {
    this.#open = null
    this.#app.scope = fullScope
    this.#app.player.slowdown = defaultSlowdown
    document.body.removeAttribute('data-step')
    setAttr(document.body, 'data-mode', 'play')
  }

  /** Plays to the next step, or jumps there if playback is already running. */
  forward(): void {
    const open = this.#open
    if (open === null) return
    const next = open.pauses[open.index + 1]
    if (next === undefined) {
      const nextLesson = lessons[lessons.indexOf(open.lesson) + 1]
      location.hash = nextLesson === undefined ? freePlayLink : lessonLink(nextLesson.name)
    } else if (this.#stateOf(open) === 'playing' || next.from === next.at || next.step.config !== undefined)
      this.#showStep(open, open.index + 1)
    else {
      this.#seek(next, next.from)
      const { player } = this.#app
      player.slowdown = Math.min(defaultSlowdown, maxStepWait / (next.at - next.from))
      player.isPlaying = true
      this.#render(open, 'playing')
    }
  }

  /** Goes to the previous step, or to the current one if the page has left it. */
  back(): void {
    const open = this.#open
    if (open === null) return
    const index = open.index - (this.#stateOf(open) === 'at-step' ? 1 : 0)
    if (index >= 0) this.#showStep(open, index)
    else this.#app.refuse({ control: this.#count, text: 'This is the first step of the lesson' })
  }

  /**
   * Pauses playback when it reaches the next step, and notices when the user leaves it. Called every frame.
   */
  update(): void {
    const open = this.#open
    const { view, player } = this.#app
    safetyBadge(view, open?.lesson.property)
    if (open === null) return
    const state = this.#stateOf(open)
    if (state === 'playing' && player.t >= (open.pauses[open.index + 1] as Pause).at)
      this.#showStep(open, open.index + 1)
    else if (state !== this.#state) this.#render(open, state)
  }

  #render(open: OpenLesson, state: State): void {
    const { lesson, pauses, index } = open
    const { step } = pauses[index] as Pause
    this.#state = state
    render(this.#caption, [step], () => renderCaption(step))
    const hadFocus = this.#switch.contains(document.activeElement)
    this.#switch.replaceChildren(this.#renderSwitch(open, state) ?? '')
    if (hadFocus) (this.#switch.querySelector('input') ?? this.#continue).focus()
    // The parts that the next step reveals appear at once, so that the learner sees what happens in them.
    const scope = scopeAt(pauses, state === 'playing' ? index + 1 : index)
    this.#app.scope = state === 'at-step' ? scope : { ...scope, subjects: new Set() }
    setAttr(document.body, 'data-step', state)
    setAttr(this.#element, 'style', `--progress: ${(index + 1) / pauses.length}`)
    setText(this.#count, `${index + 1} of ${pauses.length}`)
    this.#back.hidden = index === 0 && state === 'at-step'
    const end = lesson === lessons.at(-1) ? 'Free play' : 'Next lesson'
    setText(
      this.#continue,
      index === pauses.length - 1 ? end : state === 'playing' ? 'Skip ahead' : 'Continue',
    )
  }

  /** Returns the switch of the rule that the next step disables, or that an earlier one has disabled. */
  #renderSwitch(open: OpenLesson, state: State): HTMLElement | null {
    const first = open.lesson.steps.findIndex(({ disables }) => disables !== undefined)
    const rule = open.lesson.steps[first]?.disables
    if (rule === undefined || open.index < first - 1) return null
    const isEnabled = open.index < first && state !== 'playing'
    return ruleSwitch(rule, isEnabled, () => (isEnabled ? this.forward() : this.#showStep(open, first - 1)))
  }

  #stateOf({ pauses, index }: OpenLesson): State {
    const { source, player } = this.#app
    const { isPlaying, t } = player
    // A violation ends the run and stops playback, exactly at the step that shows it.
    if ((isPlaying || (source.isFinished && t === source.endTime)) && this.#isReplaying(pauses[index + 1]))
      return 'playing'
    return this.#isReplaying(pauses[index]) && t === pauses[index]?.at ? 'at-step' : 'away'
  }

  /** Returns whether the page shows the step's recording, unmodified by the user. */
  #isReplaying(pause: Pause | undefined): boolean {
    const { source } = this.#app
    if (pause === undefined || source.kind === 'live') return false
    const [{ config, script }, { recording }] = [source.recording, pause]
    return (
      config === recording.config &&
      script.length === recording.script.length &&
      script.every((item, index) => item === recording.script[index])
    )
  }

  /** Loads the step's recording, and pauses it at time `t`. */
  #seek(pause: Pause, t: number): void {
    if (!this.#isReplaying(pause)) this.#app.open(pause.recording, t)
    this.#app.player.isPlaying = false
    this.#app.seek(t)
  }

  #showStep(open: OpenLesson, index: number): void {
    const pause = open.pauses[index] as Pause
    open.index = index
    this.#app.player.slowdown = defaultSlowdown
    this.#seek(pause, pause.at)
    history.replaceState(null, '', lessonLink(open.lesson.name, index + 1))
    this.#render(open, 'at-step')
  }

  /** The link enters the history, so that the browser's Back button returns to the step. */
  async #experiment(): Promise<void> {
    const { source, player } = this.#app
    if (source.kind === 'live') return
    const { t } = player
    const script = source.recording.script.filter(({ at }) => at <= t)
    const recording = { ...source.recording, script }
    location.hash = await runLink(recording, t)
    setCurrentExperiment({ recording, t })
  }
}

/** Returns the caption's text, with each word that it defines in a `dfn` element. */
function renderCaption({ caption }: Step): (HTMLElement | string)[] {
  // Keep a number on the line of its noun.
  const parts = caption
    .map(textOf)
    .join(' ')
    .replaceAll(/ (?=\d)/g, '\u00A0')
    .split('*')
  return parts.map((part, index) => (index % 2 === 0 ? part : h('dfn', {}, part)))
}
