/** The Lessons tab: plays a lesson and pauses at each step to explain it. */

import type { App, Frame } from '../app.ts'
import { lessons } from '../lessons/index.ts'
import { type Lesson, runLesson, type Step } from '../lessons/lesson.ts'
import { h } from './dom.ts'

const defaultSlowdown = 12
/** The longest real time to play between two steps. */
const maxStepWait = 6_000_000

interface ActiveLesson {
  readonly lesson: Lesson
  readonly pauseTimes: readonly number[]
  /** The current step, or -1 before the first. */
  step: number
}

export class LessonPanel {
  readonly element = h('div', { class: 'lessons' })
  readonly #app: App
  #active: ActiveLesson | null = null
  #renderKey = ''
  /** Set while this panel opens a run, so that it ignores its own `onSwitch` callback. */
  #isOpening = false

  constructor(app: App) {
    this.#app = app
    app.onSwitch(() => {
      // Opening another run ends the lesson.
      if (!this.#isOpening && app.simulated?.recording.config !== this.#active?.lesson.recording.config)
        this.#active = null
    })
  }

  /** Starts a lesson. Returns false if the name is unknown. */
  start(name: string): boolean {
    const lesson = lessons.find((item) => item.name === name)
    if (lesson === undefined) return false
    this.#isOpening = true
    this.#app.open(lesson.recording, 0)
    this.#isOpening = false
    this.#active = { lesson, pauseTimes: runLesson(lesson).pauseTimes, step: -1 }
    this.#app.player.slowdown = defaultSlowdown
    this.#goTo(0, true)
    return true
  }

  /** Pauses playback when it reaches the next step. Called every frame. */
  pauseAtStep({ t }: Frame): void {
    const active = this.#active
    if (active === null || !this.#app.player.isPlaying || this.#hasBranched()) return
    const next = active.pauseTimes[active.step + 1]
    if (next === undefined || t < next) return
    active.step++
    this.#app.player.isPlaying = false
    this.#app.seek(next)
  }

  draw({ t }: Frame): void {
    const active = this.#active
    const key = `${active?.lesson.name} ${active?.step} ${this.#hasBranched()} ${this.#app.player.isPlaying} ${active === null ? 0 : (active.pauseTimes[active.step] ?? 0) > t}`
    if (key === this.#renderKey) return
    this.#renderKey = key
    const wasFocused = this.element.contains(document.activeElement)
    this.element.replaceChildren(...(active === null ? this.#renderList() : this.#renderLesson(active)))
    if (wasFocused) {
      const continueButton = this.element.querySelector<HTMLElement>('#continue')
      ;(continueButton ?? this.element.querySelector('button'))?.focus()
    }
    this.#scroll()
  }

  /** Scrolls the current step into view. */
  #scroll(): void {
    const current = this.element.querySelector<HTMLElement>('.now')
    const isBelowFold =
      current !== null && current.offsetTop + current.offsetHeight > this.element.clientHeight
    this.element.scrollTop = isBelowFold ? current.offsetTop - 6 : 0
  }

  /** Returns whether the user has left the lesson's branch. */
  #hasBranched(): boolean {
    return this.#app.simulated === null || this.#app.branches.active.id !== 0
  }

  #renderList(): HTMLElement[] {
    return [
      h('h2', {}, 'Eight short lessons'),
      h('p', {}, 'Each lesson is a real run. You can pause, inspect any node and change what happens.'),
      h(
        'ol',
        { class: 'lesson-list' },
        ...lessons.map(({ name, title, intro, section }) =>
          h(
            'li',
            {},
            h(
              'button',
              { onclick: () => void this.start(name), 'data-lesson': name },
              h('b', {}, title),
              h('span', {}, intro),
              h('small', {}, section),
            ),
          ),
        ),
      ),
    ]
  }

  #renderLesson(active: ActiveLesson): HTMLElement[] {
    const { lesson, step } = active
    const isLast = step >= lesson.steps.length - 1
    const leave = (): void => {
      this.#active = null
      this.#renderKey = ''
      this.#app.redraw()
    }
    return [
      h('button', { class: 'plain', onclick: leave }, '← all lessons'),
      h('h2', {}, lesson.title),
      h('p', {}, lesson.intro),
      h('ol', { class: 'steps' }, ...lesson.steps.map((item, index) => this.#renderStep(item, index, step))),
      this.#hasBranched() ? this.#renderReturnPrompt(step) : this.#renderButtons(lesson, step, isLast),
      isLast
        ? h(
            'p',
            {},
            'Lesson complete. Now experiment: crash a node, cut a link, or rewind and try something else.',
          )
        : h('span', {}),
    ]
  }

  #renderStep({ title, text }: Step, index: number, current: number): HTMLElement {
    const jumpToStep = (): void => {
      this.#goTo(index, false)
    }
    return h(
      'li',
      {
        class: index === current ? 'now' : index < current ? 'past' : '',
        'aria-current': index === current ? 'step' : null,
      },
      h('button', { class: 'plain', onclick: jumpToStep }, title),
      index === current ? h('p', {}, text) : null,
    )
  }

  #renderReturnPrompt(step: number): HTMLElement {
    const back = (): void => {
      this.#app.selectBranch(0)
      this.#goTo(Math.max(0, step), false)
    }
    return h(
      'p',
      {},
      'You have branched off from the lesson. ',
      h('button', { onclick: back }, 'Back to the lesson'),
    )
  }

  #renderButtons(lesson: Lesson, step: number, isLast: boolean): HTMLElement {
    const back = (): void => {
      this.#goTo(step - 1, false)
    }
    const forward = (): void => {
      if (isLast) return this.#startNextLesson(lesson)
      this.#playToNextStep()
    }
    return h(
      'div',
      { class: 'actions' },
      h('button', { disabled: step <= 0, onclick: back }, 'Back'),
      h('button', { class: 'main', id: 'continue', onclick: forward }, isLast ? 'Next lesson' : 'Continue'),
    )
  }

  /** Plays to the next step. Speeds up over long gaps unless the user has slowed playback down. */
  #playToNextStep(): void {
    const { player } = this.#app
    const next = this.#active?.pauseTimes[this.#active.step + 1] ?? player.t
    if (player.slowdown <= defaultSlowdown)
      player.slowdown = Math.min(defaultSlowdown, maxStepWait / (next - player.t))
    player.isPlaying = true
    this.#app.redraw()
  }

  #startNextLesson({ name }: Lesson): void {
    const index = lessons.findIndex((lesson) => lesson.name === name)
    this.start(lessons[(index + 1) % lessons.length]?.name ?? '')
  }

  #goTo(step: number, isPlaying: boolean): void {
    const active = this.#active
    if (active === null) return
    const at = active.pauseTimes[step] ?? 0
    // When playing, start shortly before the step and let playback reach it.
    active.step = isPlaying ? step - 1 : step
    this.#app.player.isPlaying = isPlaying
    this.#app.seek(isPlaying ? Math.max(0, at - 300_000) : at)
    this.#renderKey = ''
  }
}
