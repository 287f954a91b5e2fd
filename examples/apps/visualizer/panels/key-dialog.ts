/** The dialog that shows one key of a live store in full, and changes or deletes it. */

import type { LiveSource } from '../source/live.ts'
import { nodeName } from '../trace/names.ts'
import { decodeText, formatBytes, formatCount, formatKey } from '../trace/text.ts'
import { dialog } from './dialogs.ts'
import { h, setText } from './dom.ts'

/** Shows the value that `node` has now. Changes go through the leader. */
export async function keyDialog(source: LiveSource, node: number, key: string): Promise<void> {
  const note = h('small', {}, 'loading')
  const field = h('textarea', {
    'aria-label': 'Value',
    readonly: true,
    spellcheck: 'false',
    autocapitalize: 'off',
    oninput: () => (save.disabled = false),
  }) as HTMLTextAreaElement
  const problem = h('p', { role: 'alert' })
  const save = h(
    'button',
    { class: 'main', disabled: true, onclick: () => void write(field.value) },
    'Save',
  ) as HTMLButtonElement
  const remove = h('button', { onclick: () => void write(null) }, 'Delete key')
  const buttons = h('footer', {}, remove, save)
  const name = h('p', { class: 'key', tabindex: 0 }, formatKey(key))
  const element = dialog('Key', name, h('h3', {}, 'Value', note), field, problem, buttons)
  element.id = 'key'

  let isWriting = false
  async function write(value: string | null): Promise<void> {
    if (isWriting) return
    const result = source.write(key, value)
    isWriting = true
    const failure = typeof result === 'string' ? `Refused: ${result}` : await result
    isWriting = false
    if (failure === null) element.close()
    else setText(problem, failure)
  }

  const bytes = await source.read(node, key)
  if (typeof bytes === 'string') {
    setText(note, `not available: ${bytes}`)
    return
  }
  const text = decodeText(bytes, false)
  // A text field would turn each carriage return into a line feed.
  const isEditable = text !== null && !text.includes('\r')
  const form = isEditable
    ? ''
    : `, shown ${text === null ? 'in hexadecimal' : 'as a JSON string'} and read-only`
  setText(note, `${formatCount(bytes.length, 'byte')} on ${nodeName(node)}${form}`)
  field.value = isEditable ? text : formatBytes(bytes, false)
  field.readOnly = !isEditable
}
