/** The footer: playback controls, the command form and the timeline. */

import type { App, Frame, Panel } from '../app.ts'
import { minSlowdown, maxSlowdown, formatSpeed } from '../player.ts'
import { encodeKey, maxKeyLength, maxValueLength, encodeValue } from '../session/key-codec.ts'
import { stateHash } from '../trace/view.ts'
import { byId, h, setText, setAttr } from './dom.ts'
import { icon } from './icons.ts'
import { LiveControls } from './live-controls.ts'
import { Timeline } from './timeline.ts'

export class Controls implements Panel {
  readonly #app: App
  readonly #play: HTMLElement
  readonly #clock = h('output', { class: 'clock', 'aria-label': 'Time in the cluster' })
  readonly #speed = h('output', { class: 'speed' })
  readonly #slider = h('input', {
    type: 'range',
    min: 0,
    max: 100,
    step: 1,
    'aria-label': 'Speed',
  }) as HTMLInputElement
  readonly #command = h('input', {
    id: 'command',
    value: 'x=1',
    size: 10,
    maxlength: maxKeyLength + maxValueLength + 1,
    'aria-label': 'Command, as in x=1',
    spellcheck: 'false',
    autocomplete: 'off',
  }) as HTMLInputElement
  readonly #speedControl = h(
    'label',
    { class: 'speed-control' },
    h('span', { class: 'visually-hidden' }, 'Speed'),
    this.#slider,
    this.#speed,
  )
  readonly #readButton = h(
    'button',
    {
      type: 'button',
      title: 'Linearizable read: the leader first confirms its leadership with a majority (thesis §6.4)',
      onclick: () => {
        this.#read()
      },
    },
    'Read',
  )
  readonly #liveControls: LiveControls
  readonly #stateHash = h('output', {
    id: 'state',
    title: 'A hash of the cluster state. It is identical wherever this run is replayed.',
  })
  readonly timeline: Timeline
  #nextValue = 1

  constructor(app: App, extras: readonly HTMLElement[]) {
    this.#app = app
    this.timeline = new Timeline(app)
    this.#liveControls = new LiveControls(app)
    this.#play = this.#button('pause', 'Pause', 'Space', () => {
      this.toggle()
    })
    this.#play.id = 'play'
    this.#slider.addEventListener('input', () => {
      app.player.slowdown = maxSlowdown * (minSlowdown / maxSlowdown) ** (Number(this.#slider.value) / 100)
      app.redraw()
    })
    byId('controls').append(
      h(
        'div',
        { class: 'playback' },
        h(
          'div',
          { class: 'group' },
          this.#button('back', 'Previous event', ',', () => {
            app.step(-1)
          }),
          this.#play,
          this.#button('step', 'Next event', '.', () => {
            app.step(1)
          }),
          this.#button('skip', 'Next notable event', 'n', () => {
            app.skip()
          }),
        ),
        this.#clock,
        this.#speedControl,
        this.#commandForm(),
        ...this.#liveControls.elements,
        this.#stateHash,
        h('div', { class: 'group' }, ...extras),
      ),
      this.timeline.element,
    )
  }

  #button(name: string, title: string, key: string, onClick: () => void): HTMLElement {
    const props = { class: 'icon', title: `${title} (${key})`, 'aria-label': title, 'aria-keyshortcuts': key }
    return h('button', { ...props, onclick: onClick }, icon(name))
  }

  #commandForm(): HTMLElement {
    return h(
      'form',
      {
        class: 'submit',
        onsubmit: (event: SubmitEvent) => {
          event.preventDefault()
          this.#submit()
        },
      },
      this.#command,
      h(
        'button',
        { class: 'main', type: 'submit', title: 'Propose this command to the leader (Enter)' },
        'Submit',
      ),
      this.#readButton,
    )
  }

  toggle(): void {
    const { player, source } = this.#app
    player.isPlaying = !player.isPlaying && !(source.isFinished && player.t >= source.endTime)
    this.#app.redraw()
  }

  draw(frame: Frame): void {
    const { player } = this.#app
    const name = player.isPlaying ? 'Pause' : 'Play'
    if (this.#play.getAttribute('aria-label') !== name) {
      this.#play.replaceChildren(icon(player.isPlaying ? 'pause' : 'play'))
      setAttr(this.#play, 'aria-label', name)
      setAttr(this.#play, 'title', `${name} (Space)`)
    }
    setText(this.#clock, formatTime(frame.t))
    setText(this.#speed, formatSpeed(player.slowdown))
    const sliderValue = String(
      Math.round((100 * Math.log(player.slowdown / maxSlowdown)) / Math.log(minSlowdown / maxSlowdown)),
    )
    if (this.#slider.value !== sliderValue) this.#slider.value = sliderValue
    for (const control of [this.#speedControl, this.#readButton])
      control.hidden = frame.source.kind === 'live'
    this.#liveControls.draw()
    // Hashing reads every log, so do it only while paused.
    setText(this.#stateHash, player.isPlaying ? '' : `hash ${stateHash(frame.view)}`)
    this.timeline.draw(frame)
  }

  #submit(): void {
    const [key, value] = this.#parseCommand()
    if (key === null || value === null) return
    if (this.#app.act({ kind: 'submit', node: 'leader', key, value }) !== null) return
    this.#nextValue++
    const [keyText] = this.#command.value.split('=')
    this.#command.value = `${keyText}=${this.#nextValue}`
  }

  #read(): void {
    const [key] = this.#parseCommand()
    if (key !== null) this.#app.act({ kind: 'read', node: 'leader', key })
  }

  #parseCommand(): readonly [number | null, number | null] {
    const [name = '', ...rest] = this.#command.value.trim().split('=')
    const key = encodeKey(name.trim())
    const value = encodeValue(rest.join('=').trim())
    const error =
      key === null
        ? `Invalid key "${name}": use 1 to ${maxKeyLength} letters or digits`
        : value === null
          ? `Invalid value: use 1 to ${maxValueLength} letters or digits, as in ${name}=1`
          : null
    if (error !== null) this.#app.announce(error)
    setAttr(this.#command, 'aria-invalid', error === null ? 'false' : 'true')
    return [key, error === null ? value : null]
  }
}

/** Formats microseconds as `12.345 s`. */
export function formatTime(t: number): string {
  return `${(t / 1_000_000).toFixed(3)} s`
}
