/** The dialog that shows one key of a live store in full, and changes or deletes it. */

import type { LiveSource } from '../source/live.ts'
import { nodeName } from '../trace/names.ts'
import { decodeText, formatBytes, formatCount, formatKey, shorten } from '../trace/text.ts'
import { dialog } from './dialogs.ts'
import { h, setText } from './dom.ts'
import { showNotice } from './notice.ts'

type State = 'idle' | 'confirming' | 'saving' | 'deleting'

const statusTexts: Readonly<Record<State, string>> = {
  idle: '',
  confirming: 'Delete this key? This cannot be undone.',
  saving: 'Saving…',
  deleting: 'Deleting…',
}

/** The width to which a key is shortened in a notice. */
const maxKeyWidth = 60

export class KeyDialog {
  readonly #source: LiveSource
  readonly #key: string
  readonly #note = h('small', {}, 'loading')
  readonly #field = h('textarea', {
    'aria-label': 'Value',
    spellcheck: 'false',
    autocapitalize: 'off',
    oninput: () => this.#edit(),
  }) as HTMLTextAreaElement
  readonly #problem = h('p', { role: 'alert' })
  readonly #status = h('p', { role: 'status' })
  readonly #remove = button('Delete key', '', () => this.#askToDelete())
  readonly #save = button('Save', 'main', () => void this.#write(this.#field.value))
  readonly #cancel = button('Cancel', '', () => this.#cancelDeletion())
  readonly #confirm = button('Delete', 'danger', () => void this.#write(null))
  readonly #element: HTMLDialogElement
  /** What the dialog knows about the value that it shows, or `null` while it shows none. */
  #loaded: { readonly version: number; readonly isEditable: boolean } | null = null
  #isEdited = false

  constructor(source: LiveSource, key: string) {
    this.#source = source
    this.#key = key
    this.#element = dialog(
      'Key',
      h('p', { class: 'key', tabindex: 0 }, formatKey(key)),
      h('h3', {}, 'Value', this.#note),
      this.#field,
      this.#problem,
      this.#status,
      h('footer', {}, this.#remove, this.#save, this.#cancel, this.#confirm),
    )
    this.#element.id = 'key'
    this.#show('idle')
  }

  /** Shows the value that `node` has now. Changes go through the leader. */
  async load(node: number): Promise<void> {
    const value = await this.#source.read(node, this.#key)
    if (typeof value === 'string') return setText(this.#note, `not available: ${value}`)

    const { bytes, version } = value
    const text = decodeText(bytes, false)
    // A text field would turn each carriage return into a line feed.
    const isEditable = text !== null && !text.includes('\r')
    const form = isEditable
      ? ''
      : `, shown ${text === null ? 'in hexadecimal' : 'as a JSON string'} and read-only`
    setText(this.#note, `${formatCount(bytes.length, 'byte')} on ${nodeName(node)}${form}`)
    this.#field.value = isEditable ? text : formatBytes(bytes, false)
    this.#loaded = { version, isEditable }
    this.#show('idle')
  }

  #edit(): void {
    this.#isEdited = true
    this.#show('idle')
  }

  #askToDelete(): void {
    this.#show('confirming')
    this.#cancel.focus()
  }

  #cancelDeletion(): void {
    this.#show('idle')
    this.#remove.focus()
  }

  /** Replaces the value that the dialog has loaded, and no later one. `null` deletes the key. */
  async #write(value: string | null): Promise<void> {
    if (this.#loaded === null) return
    this.#show(value === null ? 'deleting' : 'saving')
    setText(this.#problem, '')

    const result = this.#source.write(this.#key, value, this.#loaded.version)
    const failure = typeof result === 'string' ? `Refused: ${result}` : await result
    if (failure === null) return this.#element.close()
    if (!this.#element.open)
      return showNotice(`Key ${shorten(formatKey(this.#key), maxKeyWidth)}: ${failure}`)

    this.#show('idle')
    setText(this.#problem, failure)
    this.#field.focus()
  }

  #show(state: State): void {
    const isPending = state === 'saving' || state === 'deleting'
    setText(this.#status, statusTexts[state])
    this.#element.toggleAttribute('data-unsaved', this.#isEdited || isPending)
    this.#field.readOnly = state !== 'idle' || this.#loaded?.isEditable !== true
    this.#remove.disabled = isPending || this.#loaded === null
    this.#save.disabled = isPending || !this.#isEdited
    for (const control of [this.#remove, this.#save]) control.hidden = state === 'confirming'
    for (const control of [this.#cancel, this.#confirm]) control.hidden = state !== 'confirming'
  }
}

function button(label: string, className: string, onclick: () => void): HTMLButtonElement {
  return h('button', { class: className, onclick }, label) as HTMLButtonElement
}
