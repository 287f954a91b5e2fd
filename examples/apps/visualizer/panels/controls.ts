/** The footer: playback, the command form, the message delay and the timeline. */

import type { App, Frame, Panel } from '../app.ts'
import { formatSpeed, maxSlowdown, minSlowdown } from '../player.ts'
import { longerKeysOf, parseCommand, trimCommand } from '../session/command.ts'
import { faultsHint } from '../source/live.ts'
import { byId, h, render, setAttr, setText } from './dom.ts'
import { iconButton, icon } from './icons.ts'
import { Recipient } from './recipient.ts'
import { formatTime, Timeline } from './timeline.ts'

const advice = {
  read: 'Enter a key, as in x',
  submit: 'Enter a key and a value, as in x=1',
  ambiguous: 'This could mean two keys. Put the key in quotes, as in "a=b"=1',
  lines: 'A command has one line. To write several lines, open the key in the inspector',
}

/** A labeled range input. */
class Slider {
  readonly #input: HTMLInputElement
  readonly #text = h('span', {})
  readonly element: HTMLElement
  #shown: number | null = null

  constructor(
    name: string,
    props: { max: number; step: number },
    event: 'input' | 'change',
    onChange: (value: number) => void,
  ) {
    this.#input = h('input', { type: 'range', 'aria-label': name, ...props }) as HTMLInputElement
    this.#input.addEventListener(event, () => onChange(Number(this.#input.value)))
    this.element = h('label', { class: 'slider' }, this.#input, this.#text)
  }

  /** Moves the handle only when the value changes, because the user may be dragging it. */
  draw(value: number, text: string): void {
    if (value !== this.#shown) this.#input.value = String((this.#shown = value))
    setText(this.#text, text)
  }

  /** Moves the handle back to the value that was last drawn. */
  reset(): void {
    this.#input.value = String(this.#shown)
  }
}

export class Controls implements Panel {
  readonly #app: App
  readonly #play = iconButton('pause', 'Pause', () => this.togglePlayback())
  readonly #skip = iconButton('step', 'Next event', () => this.skip())
  readonly #clock = h('span', { class: 'clock' })
  readonly #speed = new Slider('Speed', { max: 100, step: 1 }, 'input', (value) => {
    this.#app.player.slowdown = maxSlowdown * (minSlowdown / maxSlowdown) ** (value / 100)
  })
  readonly #delay = new Slider('Message delay', { max: 1000, step: 50 }, 'change', (ms) => {
    const isAccepted = this.#app.act({ kind: 'delay', delay: 1000 * ms }, this.#delay.element)
    if (!isAccepted) this.#delay.reset()
  })
  readonly #command = h('input', {
    id: 'command',
    value: 'x=1',
    'aria-label': 'Command, as in x=1',
    spellcheck: 'false',
    autocomplete: 'off',
    autocapitalize: 'off',
    onbeforeinput: (event: InputEvent) => this.#refuseLineBreaks(event),
  }) as HTMLInputElement
  readonly #submit = h('button', { class: 'main' }, 'Submit')
  readonly #read = h('button', { id: 'read', type: 'button', onclick: () => void this.#send('read') }, 'Read')
  readonly #pauseCluster = h('button', {
    title: 'Stop the clock of every node, and hold the messages in flight',
  })
  readonly #hint = h('span', { class: 'faults-hint' }, faultsHint)
  readonly #reset = h('button', { id: 'reset', title: 'Start again with the same seed' }, 'Reset')
  readonly #recipient: Recipient
  readonly #timeline: Timeline
  /** The value of `x` in the command that the page suggests. */
  #suggested = 1

  constructor(app: App, onReset: () => void) {
    this.#app = app
    this.#recipient = new Recipient(app)
    this.#reset.addEventListener('click', onReset)
    this.#timeline = new Timeline(app)
    this.#play.id = 'play'
    setAttr(this.#skip, 'data-steps', '')
    this.#delay.element.id = 'delay'

    this.#pauseCluster.addEventListener('click', () => {
      const { source, player } = app
      player.isPlaying = true
      if (source.kind === 'live')
        void source.injectAll({ paused: !source.faults?.every(({ paused }) => paused) })
    })
    const onsubmit = (event: SubmitEvent): void => {
      event.preventDefault()
      void this.#send('submit')
    }

    byId('controls').append(
      h(
        'div',
        { class: 'playback' },
        this.#play,
        this.#skip,
        this.#clock,
        this.#speed.element,
        h('form', { onsubmit }, this.#command, this.#recipient.element, this.#submit, this.#read),
        this.#delay.element,
        this.#pauseCluster,
        this.#hint,
        this.#timeline.element,
        this.#reset,
      ),
    )
  }

  draw(frame: Frame): void {
    const { source, view, t } = frame
    const { isPlaying, slowdown } = this.#app.player
    render(this.#play, [isPlaying], () => [icon(isPlaying ? 'pause' : 'play')])
    for (const name of ['aria-label', 'title']) setAttr(this.#play, name, isPlaying ? 'Pause' : 'Play')
    setText(this.#clock, formatTime(t))
    const position = Math.log(slowdown / maxSlowdown) / Math.log(minSlowdown / maxSlowdown)
    this.#speed.draw(Math.round(100 * position), formatSpeed(slowdown))
    this.#timeline.draw(frame)
    this.#recipient.draw(frame)

    // A live cluster offers faults only if its nodes run with `--faults`.
    const isLive = source.kind === 'live'
    const faults = isLive ? (source.faults ?? []) : []
    const delayMs = Math.max(view.delay / 1000, ...faults.map((item) => item.delayMs))
    this.#delay.draw(delayMs, `+${delayMs} ms delay`)
    setText(this.#pauseCluster, faults.every(({ paused }) => paused) ? 'Resume cluster' : 'Pause cluster')
    for (const control of [this.#speed.element, this.#read, this.#reset]) control.hidden = isLive
    this.#delay.element.hidden = isLive && faults.length === 0
    this.#pauseCluster.hidden = faults.length === 0
    this.#hint.hidden = !isLive || source.faults?.length !== 0
  }

  togglePlayback(): void {
    this.#app.togglePlayback(this.#play)
  }

  skip(): void {
    this.#app.skip(this.#skip)
  }

  /** The field would turn a pasted line break into a space, which would then reach a real store. */
  #refuseLineBreaks(event: InputEvent): void {
    if (this.#app.source.kind !== 'live' || !/[\r\n]/.test(event.data?.trimEnd() ?? '')) return
    event.preventDefault()
    this.#app.refuse({ control: this.#command, text: advice.lines })
  }

  async #send(kind: 'submit' | 'read'): Promise<void> {
    const { source, recipient } = this.#app
    const isLive = source.kind === 'live'
    const text = isLive ? this.#command.value : trimCommand(this.#command.value)
    const action = parseCommand(kind, text, recipient)
    const longerKeys = action === null ? [] : longerKeysOf(text)
    const isAmbiguous = isLive && longerKeys.length > 0 ? await source.hasAny(longerKeys) : false
    // The user may have opened another cluster in the meantime.
    if (this.#app.source !== source) return

    setAttr(this.#command, 'aria-invalid', String(action === null || isAmbiguous === true))
    if (action === null) return this.#app.refuse({ control: this.#command, text: advice[kind] })
    if (isAmbiguous === true) return this.#app.refuse({ control: this.#command, text: advice.ambiguous })
    if (isAmbiguous !== false)
      return this.#app.refuse({ control: this.#submit, text: `Refused: ${isAmbiguous}`, action })

    const isAccepted = this.#app.act(action, kind === 'read' ? this.#read : this.#submit)
    if (!isAccepted) return

    // While playback is paused, the request would never arrive.
    this.#app.player.isPlaying = true
    // A new value makes the next write visible. The user's own command stays, as does any for a real store.
    if (!isLive && kind === 'submit' && text === `x=${this.#suggested}`)
      this.#command.value = `x=${++this.#suggested}`
  }
}
