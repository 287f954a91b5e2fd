/** The dialog that shows one key of a live store in full, and changes or deletes it. */

import type { ExpectedVersion, VersionedValue } from '../source/live-api.ts'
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
  /** After a conflict, these show what the store has now. */
  readonly #currentNote = h('small', {})
  readonly #currentField = h('textarea', {
    'aria-label': 'Now in the store',
    readonly: true,
  }) as HTMLTextAreaElement
  readonly #current = h(
    'div',
    { hidden: true },
    h('h3', {}, 'Now in the store', this.#currentNote),
    this.#currentField,
  )
  readonly #status = h('p', { role: 'status' })
  readonly #remove = button('Delete key', '', () => this.#askToDelete())
  readonly #save = button('Save', 'main', () => void this.#write(this.#field.value))
  readonly #cancel = button('Cancel', '', () => this.#cancelDeletion())
  readonly #confirm = button('Delete', 'danger', () => void this.#write(null))
  readonly #element: HTMLDialogElement
  /** `null` until the dialog shows a value. `version` is that of the newest value that it shows. */
  #loaded: { readonly version: ExpectedVersion; readonly isEditable: boolean } | null = null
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
      this.#current,
      this.#status,
      h('footer', {}, this.#remove, this.#save, this.#cancel, this.#confirm),
    )
    this.#element.id = 'key'
    this.#show('idle')
  }

  /** Shows the value that `node` has now. Changes go through the leader. */
  async load(node: number): Promise<void> {
    const name = nodeName(node)
    const value = (await this.#source.read(node, this.#key)) ?? `${name} no longer has this key`
    if (typeof value === 'string') return setText(this.#note, `not available: ${value}`)

    const { text, note, isEditable } = present(value, ` on ${name}`)
    setText(this.#note, note)
    this.#field.value = text
    this.#loaded = { version: value.version, isEditable }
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

  /** Replaces the newest value that the dialog shows, and no later one. `null` deletes the key. */
  async #write(value: string | null): Promise<void> {
    if (this.#loaded === null) return
    this.#show(value === null ? 'deleting' : 'saving')
    setText(this.#problem, '')

    const result = this.#source.write(this.#key, value, this.#loaded.version)
    const failure =
      typeof result === 'string' ? { text: `Refused: ${result}`, isConflict: false } : await result
    if (failure === null) return this.#element.close()
    if (failure.isConflict && this.#element.open) await this.#showCurrent(this.#loaded.isEditable)
    if (!this.#element.open)
      return showNotice(`Key ${shorten(formatKey(this.#key), maxKeyWidth)}: ${failure.text}`)

    this.#show('idle')
    setText(this.#problem, failure.text)
    this.#field.focus()
  }

  /** Shows the leader's value below the user's text. The next write replaces that value. */
  async #showCurrent(isEditable: boolean): Promise<void> {
    const value = await this.#source.read('leader', this.#key)
    const shown = value === null || typeof value === 'string' ? null : present(value, '')
    this.#current.hidden = false
    this.#currentField.hidden = shown === null
    this.#currentField.value = shown?.text ?? ''
    if (typeof value === 'string') return setText(this.#currentNote, `not available: ${value}`)

    setText(this.#currentNote, shown?.note ?? 'the key has been deleted')
    setText(this.#save, value === null ? 'Create again' : 'Overwrite')
    this.#loaded = { version: value?.version ?? null, isEditable }
  }

  #show(state: State): void {
    const isPending = state === 'saving' || state === 'deleting'
    setText(this.#status, statusTexts[state])
    this.#element.toggleAttribute('data-unsaved', this.#isEdited || isPending)
    this.#field.readOnly = state !== 'idle' || this.#loaded?.isEditable !== true
    this.#remove.disabled = isPending || this.#loaded === null || this.#loaded.version === null
    this.#save.disabled = isPending || !this.#isEdited
    for (const control of [this.#remove, this.#save]) control.hidden = state === 'confirming'
    for (const control of [this.#cancel, this.#confirm]) control.hidden = state !== 'confirming'
  }
}

/** @param place - Follows the size in the note, as in ` on n1`. */
function present(
  { bytes }: VersionedValue,
  place: string,
): { text: string; note: string; isEditable: boolean } {
  const text = decodeText(bytes, false)
  const note = `${formatCount(bytes.length, 'byte')}${place}`
  // A text field would turn each carriage return into a line feed.
  if (text !== null && !text.includes('\r')) return { text, note, isEditable: true }

  const form = text === null ? 'in hexadecimal' : 'as a JSON string'
  return { text: formatBytes(bytes, false), note: `${note}, shown ${form} and read-only`, isEditable: false }
}

function button(label: string, className: string, onclick: () => void): HTMLButtonElement {
  return h('button', { class: className, onclick }, label) as HTMLButtonElement
}
