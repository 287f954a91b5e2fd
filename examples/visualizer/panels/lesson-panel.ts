/** Renders the Lessons tab, and pauses playback at each step of the open lesson. */

import type { App, Frame } from '../app.ts'
import { lessons } from '../lessons/index.ts'
import { type Lesson, type Pause, runLesson, type Step, textOf } from '../lessons/lesson.ts'
import { freePlayLink } from '../session/default-run.ts'
import { type ClusterView, leaderOf } from '../trace/view.ts'
import { byId, h, setText } from './dom.ts'

const defaultSlowdown = 14
/** The maximum playback time between two steps, in microseconds of real time. */
const maxStepWait = 5_000_000

interface ActiveLesson {
  readonly lesson: Lesson
  readonly pauses: readonly Pause[]
  /** The index of the step whose caption is shown. */
  index: number
}

export class LessonPanel {
  readonly element = h('div', { class: 'lessons' })
  readonly #app: App
  #active: ActiveLesson | null = null
  #renderKey = ''
  /** The playback speed to restore after fast-forwarding to a step. */
  #slowdownToRestore: number | null = null

  constructor(app: App) {
    this.#app = app
    // An old event could contradict the step's caption.
    app.isExplained = () => this.element.hidden === false && this.#isAtStep()
    app.onSwitch(() => {
      // Opening another run ends the lesson.
      if (app.simulated?.recording.config !== this.#active?.lesson.config) this.#active = null
    })
  }

  get isActive(): boolean {
    return this.#active !== null
  }

  /** Returns whether the page shows exactly the state that the current step describes. */
  #isAtStep(): boolean {
    const pause = this.#active?.pauses[this.#active.index]
    return pause !== undefined && this.#isReplaying(pause) && this.#app.player.t === pause.at
  }

  /** Opens a lesson at its first step. Returns false if the name is unknown. */
  start(name: string): boolean {
    const lesson = lessons.find((item) => item.name === name)
    if (lesson === undefined) return false
    this.#active = { lesson, pauses: runLesson(lesson), index: 0 }
    this.#showStep(this.#active, 0)
    this.#app.player.slowdown = defaultSlowdown
    return true
  }

  /** Pauses playback when it reaches the next step. Called every frame. */
  pauseAtStep({ t }: Frame): void {
    const active = this.#active
    const next = active?.pauses[active.index + 1]
    if (active === null || next === undefined) return
    if (this.#isPlayingTo(next) && t >= next.at) this.#showStep(active, active.index + 1)
  }

  draw(): void {
    const active = this.#active
    const key = active === null ? 'list' : `${active.lesson.name} ${active.index} ${this.#stateOf(active)}`
    if (key === this.#renderKey) return
    this.#renderKey = key
    const focused = this.element.contains(document.activeElement) ? document.activeElement : null
    this.element.replaceChildren(...(active === null ? this.#renderList() : [this.#renderLesson(active)]))
    if (focused === null) return
    // Rendering has removed the focused button.
    const candidates = [`[id="${focused.id}"]:enabled`, '#continue', 'button']
    const [button] = candidates.flatMap((selector) => this.element.querySelector<HTMLElement>(selector) ?? [])
    button?.focus()
  }

  /** Returns whether the page shows the step's recording, unmodified by the user. */
  #isReplaying({ recording }: Pause): boolean {
    const script = this.#app.simulated?.recording.script
    return (
      script?.length === recording.script.length && script.every((item, i) => item === recording.script[i])
    )
  }

  #isPlayingTo(pause: Pause | undefined): boolean {
    return pause !== undefined && this.#app.player.isPlaying && this.#isReplaying(pause)
  }

  #stateOf({ pauses, index }: ActiveLesson): 'at-step' | 'playing' | 'away' {
    if (this.#isPlayingTo(pauses[index + 1])) return 'playing'
    return this.#isAtStep() ? 'at-step' : 'away'
  }

  /** Loads the step's recording, and pauses it at time `t`. */
  #seek(pause: Pause, t: number): void {
    if (!this.#isReplaying(pause)) this.#app.open(pause.recording, t)
    this.#app.player.isPlaying = false
    this.#app.seek(t)
  }

  #showStep(active: ActiveLesson, index: number): void {
    const pause = active.pauses[index] as Pause
    active.index = index
    this.#app.player.slowdown = this.#slowdownToRestore ?? this.#app.player.slowdown
    this.#slowdownToRestore = null
    this.#seek(pause, pause.at)
    const { title, caption } = pause.step
    const text = caption.map(textOf).join(' ').replaceAll('*', '')
    setText(byId('live-region'), `Step ${index + 1} of ${active.pauses.length}: ${title}. ${text}`)
  }

  /** Plays to the next step, or jumps there if playback is already running. */
  #continue(active: ActiveLesson, next: Pause): void {
    if (this.#isPlayingTo(next) || next.from === next.at) return this.#showStep(active, active.index + 1)
    const { player } = this.#app
    this.#seek(next, next.from)
    // Speed up over a long gap, unless the user has slowed playback down.
    const limit = maxStepWait / (next.at - next.from)
    if (player.slowdown <= defaultSlowdown && player.slowdown > limit) {
      this.#slowdownToRestore = player.slowdown
      player.slowdown = limit
    }
    player.isPlaying = true
  }

  #showList(): void {
    this.#active = null
    this.#app.redraw()
  }

  #renderList(): HTMLElement[] {
    const item = ({ name, title, summary, section }: Lesson): HTMLElement =>
      h(
        'button',
        { onclick: () => void this.start(name), 'data-lesson': name },
        h('b', {}, title),
        h('span', {}, summary),
        h('small', {}, section),
      )
    return [
      h('h2', {}, 'Lessons'),
      h(
        'p',
        {},
        'Each lesson is a real run: you can inspect any node and change what happens. Section numbers refer to the Raft paper and to Ongaro’s thesis.',
      ),
      h('ol', { class: 'lesson-list' }, ...lessons.map((lesson) => h('li', {}, item(lesson)))),
    ]
  }

  #renderLesson(active: ActiveLesson): HTMLElement {
    const { lesson, index } = active
    const step = lesson.steps[index] as Step
    const state = this.#stateOf(active)
    const stepButton = (target: number, label: string, props = {}): HTMLElement =>
      h('button', { ...props, onclick: () => this.#showStep(active, target) }, label)
    return h(
      'div',
      { class: 'lesson', 'data-state': state },
      h(
        'div',
        { class: 'lesson-heading' },
        h('h2', {}, lesson.title),
        h('small', {}, `${index + 1} of ${lesson.steps.length}`),
        h('button', { id: 'all-lessons', class: 'plain', onclick: () => this.#showList() }, 'All lessons'),
      ),
      h(
        'div',
        { class: 'step' },
        h('h3', {}, step.title),
        h('p', {}, ...renderCaption(step)),
        step.showsProgress === true && state === 'at-step' ? renderProgress(this.#app.view) : null,
      ),
      h(
        'div',
        { class: 'actions' },
        state === 'away'
          ? stepButton(index, 'Return to this step', { id: 'back' })
          : stepButton(index - 1, 'Back', { id: 'back', disabled: index === 0 }),
        this.#renderContinue(active, state === 'playing'),
        h('a', { href: freePlayLink }, 'Skip to free play'),
      ),
      h(
        'ol',
        { class: 'steps', 'aria-label': 'Steps' },
        ...lesson.steps.map(({ title }, i) =>
          h(
            'li',
            { 'aria-current': i === index ? 'step' : null },
            stepButton(i, title, { id: `step-${i}`, class: 'plain' }),
          ),
        ),
      ),
    )
  }

  #renderContinue(active: ActiveLesson, isPlaying: boolean): HTMLElement {
    const button = (label: string, onclick: () => void): HTMLElement =>
      h('button', { class: 'main', id: 'continue', onclick }, label)
    const nextPause = active.pauses[active.index + 1]
    if (nextPause !== undefined)
      return button(isPlaying ? 'Jump ahead' : 'Continue', () => this.#continue(active, nextPause))
    const nextLesson = lessons[lessons.indexOf(active.lesson) + 1]
    if (nextLesson === undefined) return button('Finish', () => this.#showList())
    return button('Next lesson', () => void this.start(nextLesson.name))
  }
}

/** Returns the caption's text, with each word that it defines in a `dfn` element. */
function renderCaption({ caption }: Step): (HTMLElement | string)[] {
  const parts = caption.map(textOf).join(' ').split('*')
  return parts.map((part, index) => (index % 2 === 0 ? part : h('dfn', {}, part)))
}

/** Lists the leader's match index for each node. */
function renderProgress(view: ClusterView): HTMLElement | null {
  const status = leaderOf(view)?.status ?? null
  if (status === null) return null
  return h(
    'table',
    { class: 'known' },
    h('caption', {}, `n${status.id} knows that each log matches its own up to index:`),
    h('tr', {}, ...status.progress.map(({ id }) => h('th', { scope: 'col' }, `n${id}`))),
    h('tr', {}, ...status.progress.map(({ match }) => h('td', {}, match === 0 ? 'unknown' : String(match)))),
  )
}
