/** The part of the inspector that lists and searches the keys of a live node. */

import { maxKeyBytes } from '../../kv/api.ts'
import type { App, Frame } from '../app.ts'
import type { StoredItem, StoreQuery, StoreView } from '../trace/store.ts'
import { formatCount, formatKey, shortenAll } from '../trace/text.ts'
import type { NodeView } from '../trace/view.ts'
import { actionButton, h, render, setText } from './dom.ts'
import { KeyDialog } from './key-dialog.ts'

/** The width to which a key is shortened. */
const maxKeyWidth = 40

export class StoreBrowser {
  readonly #app: App
  readonly #count = h('small', {})
  readonly #search = h('input', {
    type: 'search',
    placeholder: 'Find a key by its prefix',
    'aria-label': 'Find a key by its prefix',
    maxlength: maxKeyBytes,
    spellcheck: 'false',
    autocomplete: 'off',
    autocapitalize: 'off',
    oninput: () => this.#show(''),
  }) as HTMLInputElement
  readonly #list = h('div', {})
  readonly #first = h('button', { onclick: () => this.#show('') }, 'First keys')
  readonly #next = h('button', { onclick: () => this.#show(this.#lastKey) }, 'Next keys')
  readonly element = h(
    'section',
    { id: 'store' },
    h('h3', {}, 'Store', this.#count),
    this.#search,
    this.#list,
    this.#next,
    this.#first,
  )
  #lastKey = ''
  #isAwaitingResults = false

  constructor(app: App) {
    this.#app = app
  }

  draw(node: NodeView | undefined, { source }: Frame): void {
    this.element.hidden = source.kind !== 'live' || node?.isUp !== true
    if (source.kind !== 'live' || node === undefined) return

    const { store } = node
    if (this.#search.value !== source.query.prefix) this.#search.value = source.query.prefix
    setText(this.#count, store === null ? '' : formatCount(store.keys, 'key'))
    // Unchanged rows stay in place, so that the user can select their text while other keys change.
    render(this.#list, [node.id, JSON.stringify([store?.query, store?.items])], () => [
      renderItems(store, (key) => this.#open(node.id, key)),
    ])
    this.#lastKey = store?.items.at(-1)?.key ?? ''
    this.#next.hidden = store?.more !== true
    this.#first.hidden = source.query.after === ''

    // On a phone, the results would be behind the footer.
    if (this.#isAwaitingResults && store?.query === source.query) {
      this.#isAwaitingResults = false
      this.element.scrollIntoView({ block: 'nearest' })
    }
  }

  #open(node: number, key: string): void {
    const { source, player } = this.#app
    if (source.kind !== 'live') return
    // The dialog shows the present value.
    player.isPlaying = true
    void new KeyDialog(source, key).load(node)
  }

  #show(after: StoreQuery['after']): void {
    const { source, player } = this.#app
    if (source.kind !== 'live') return
    source.search({ prefix: this.#search.value, after })
    this.#isAwaitingResults = true
    // The nodes respond only in the present.
    player.isPlaying = true
  }
}

function renderItems(store: StoreView | null, onOpen: (key: string) => void): HTMLElement {
  if (store === null) return h('p', {}, 'This node has not reported its store.')
  const { items } = store
  if (items.length > 0) {
    const keys = items.map(({ key }) => formatKey(key))
    const labels = shortenAll(keys, maxKeyWidth)
    return h('table', {}, ...items.map((item, index) => renderItem(item, labels[index] as string, onOpen)))
  }
  const { prefix, after } = store.query
  if (after !== '') return h('p', {}, 'There are no further keys.')
  return h('p', {}, prefix === '' ? 'The store is empty.' : 'No key has this prefix.')
}

function renderItem(
  { key, value, fullLength }: StoredItem,
  label: string,
  onOpen: (key: string) => void,
): HTMLElement {
  const note =
    fullLength === null ? null : h('small', {}, `shortened from ${formatCount(fullLength, 'byte')}`)
  const name = actionButton(label, { key, title: 'Open this key' }, () => onOpen(key))
  return h('tr', {}, h('th', { scope: 'row' }, name), h('td', {}, value, note))
}
