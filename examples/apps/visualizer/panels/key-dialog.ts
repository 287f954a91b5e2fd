/** The dialog that shows one key of a live store in full, and changes or deletes it. */

import type { ExpectedVersion, VersionedValue } from '../source/live-api.ts'
import type { LiveSource, WriteFailure } from '../source/live.ts'
import { nodeName } from '../trace/names.ts'
import { decodeText, formatBytes, formatCount, formatKey, shorten } from '../trace/text.ts'
import { dialog, showDialog } from './dialogs.ts'
import { h, setText } from './dom.ts'
import { showLastingNotice, showNotice } from './notice.ts'
import { askBeforeClosing, askBeforeLeaving } from './unsaved.ts'

type State = 'idle' | 'confirming' | 'saving' | 'deleting' | 'stored'

const statusTexts: Readonly<Record<State, string>> = {
  idle: '',
  confirming: 'Delete this key? This cannot be undone.',
  saving: 'Saving…',
  deleting: 'Deleting…',
  stored: 'Already stored',
}

/** The width to which a key is shortened in a notice. */
const maxKeyWidth = 60
/** The pause before a value that was not available is read again. */
const retryMs = 1000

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
  /** Whether a write is waiting for its outcome. */
  #isPending = false
  /** Whether the outcome of an earlier write is unknown, and the key has not been seen to change since. */
  #mayTakeEffect = false
  /** A pending write and a rejected text outlast the open dialog, and so does the question about leaving. */
  readonly #stopGuarding: () => void
  /** Removes the notice that opens the dialog again. */
  #removeOffer: () => void = () => {}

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
    const discard = (): void => this.#discard()
    askBeforeClosing(this.#element, this.#field, { question: () => this.#closingQuestion(), discard })
    this.#stopGuarding = askBeforeLeaving({ question: () => this.#leavingQuestion(), discard })
    this.#element.addEventListener('close', () => {
      if (this.#isPending) showNotice(this.#noticeText('The write was sent, and may still take effect'))
      else this.#stopGuarding()
    })
    this.#show('idle')
  }

  /** Shows the value that `node` has, as soon as the node can tell. Changes go through the leader. */
  async load(node: number): Promise<void> {
    const name = nodeName(node)
    const value = (await this.#source.read(node, this.#key)) ?? `${name} no longer has this key`
    if (typeof value === 'string') {
      setText(this.#note, `not available: ${value}`)
      if (this.#element.open) setTimeout(() => void this.load(node), retryMs)
      return
    }

    const { text, note, isEditable } = present(value, ` on ${name}`)
    setText(this.#note, note)
    this.#field.value = text
    this.#loaded = { version: value.version, isEditable }
    this.#show('idle')
  }

  /** Closing cannot take back a write that has been sent, so the question must not suggest that. */
  #closingQuestion(): string | null {
    if (!this.#isEdited || this.#isPending) return null
    return this.#mayTakeEffect
      ? 'The write was sent, and may still take effect. Close without keeping your text?'
      : 'Discard your changes to this value?'
  }

  /** Unlike closing, leaving also loses the outcome of a write, and the text if that write is rejected. */
  #leavingQuestion(): string | null {
    if (this.#isPending) return 'The write was sent, and may still take effect. Leave without waiting for it?'
    if (this.#element.open || !this.#isEdited) return this.#closingQuestion()
    return this.#discardQuestion
  }

  get #discardQuestion(): string {
    return `Discard your changes to the key ${this.#shortKey}?`
  }

  #discard(): void {
    this.#isEdited = false
    this.#stopGuarding()
    this.#removeOffer()
    this.#element.close()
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
      typeof result === 'string'
        ? { text: `Refused: ${result}`, isConflict: false, mayTakeEffect: false }
        : await result
    const success = value === null ? 'Deleted' : 'Saved'
    if (failure === null) return this.#finish(success)
    if (failure.mayTakeEffect) this.#mayTakeEffect = true
    if (failure.isConflict) {
      // An earlier write expects the same version, or an older one.
      this.#mayTakeEffect = false
      // The other write may be the user's own, whose outcome was unknown.
      const current = await this.#source.read('leader', this.#key)
      if (current === null && value === null) return this.#finish(success)
      const hasValue = current !== null && typeof current !== 'string'
      if (hasValue && value !== null && decodeText(current.bytes, false) === value)
        return this.#element.open ? this.#showStored(current) : this.#finish(success)
      this.#showCurrent(current, this.#loaded.isEditable)
    }

    this.#show('idle')
    setText(this.#problem, failure.text)
    // A dialog stays connected until its `close` event, which asks about the text.
    if (this.#element.isConnected) this.#field.focus()
    else this.#reportAfterClosing(failure)
  }

  #reportAfterClosing({ text, isConflict, mayTakeEffect }: WriteFailure): void {
    if (mayTakeEffect) return this.#finish('The write may still take effect. Open the key to see its value.')
    if (!this.#isEdited) return this.#finish(text)

    const reopen = button('Open again', '', () => {
      this.#removeOffer()
      showDialog(this.#element)
      this.#field.focus()
      if (isConflict) void this.#reloadCurrent()
    })
    // This notice takes the place of an earlier one, so a click on Dismiss may have been meant for that.
    this.#removeOffer = showLastingNotice(this.#noticeText(text), reopen, () => {
      if (confirm(this.#discardQuestion)) this.#discard()
    })
  }

  /** After an outage, a rejection can arrive before the page can ask the new leader for its value. */
  async #reloadCurrent(): Promise<void> {
    const loaded = this.#loaded
    if (loaded === null || !this.#currentField.hidden) return
    const current = await this.#source.read('leader', this.#key)
    // The user may have started another write in the meantime.
    if (this.#isPending || this.#loaded !== loaded || typeof current === 'string') return
    this.#showCurrent(current, loaded.isEditable)
    this.#show('idle')
  }

  /** Closes the dialog. If the user has already closed it, reports the outcome in a notice. */
  #finish(outcome: string): void {
    this.#isPending = false
    if (!this.#element.open) showNotice(this.#noticeText(outcome))
    this.#discard()
  }

  #noticeText(text: string): string {
    return `Key ${this.#shortKey}: ${text}`
  }

  get #shortKey(): string {
    return shorten(formatKey(this.#key), maxKeyWidth)
  }

  /** Shows that the leader has the user's text. */
  #showStored(value: VersionedValue): void {
    this.#loaded = { version: value.version, isEditable: true }
    this.#isEdited = false
    this.#current.hidden = true
    setText(this.#note, present(value, '').note)
    setText(this.#save, 'Save')
    this.#show('stored')
    this.#field.focus()
  }

  /** Shows the leader's value below the user's text. The next write replaces that value. */
  #showCurrent(value: VersionedValue | null | string, isEditable: boolean): void {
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
    this.#isPending = isPending
    setText(this.#status, statusTexts[state])
    this.#field.readOnly = isPending || state === 'confirming' || this.#loaded?.isEditable !== true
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
