/** The header: term, leader, commit index and invariant indicators. */

import type { App, Frame, Panel } from '../app.ts'
import { commitOf, leaderOf, termOf } from '../trace/view.ts'
import { byId, h, s, setText, setAttr } from './dom.ts'
import { Indicators } from './indicators.ts'
import { nodeName } from '../trace/names.ts'

export class Header implements Panel {
  readonly #term = h('b', {})
  readonly #leader = h('b', {})
  readonly #commit = h('b', {})
  readonly #source = h('span', { class: 'source' })
  readonly #indicators: Indicators

  constructor(app: App, buttons: readonly HTMLElement[]) {
    this.#indicators = new Indicators(app)
    byId('bar').append(
      h('h1', {}, logo(), 'quorate'),
      h(
        'dl',
        { class: 'summary' },
        h('div', {}, h('dt', {}, 'Term'), h('dd', {}, this.#term)),
        h('div', {}, h('dt', {}, 'Leader'), h('dd', {}, this.#leader)),
        h('div', {}, h('dt', {}, 'Committed'), h('dd', {}, this.#commit)),
      ),
      this.#indicators.element,
      h('div', { class: 'end' }, this.#source, docsLink(), ...buttons),
    )
  }

  draw({ view, source, t }: Frame): void {
    setText(this.#term, String(termOf(view)))
    const leader = leaderOf(view)
    setText(this.#leader, leader === null ? '–' : nodeName(leader.id))
    setAttr(this.#leader, 'class', leader === null ? 'none' : 'leads')
    setText(this.#commit, String(commitOf(view)))
    this.#indicators.draw(view, source.kind === 'simulated')
    const badge = source.badge(t)
    setText(this.#source, badge.text)
    setAttr(this.#source, 'data-state', badge.state)
  }
}

/** Returns a link to the documentation site if the page is part of it. See tools/docs/main.ts. */
function docsLink(): HTMLElement | null {
  const link = document.querySelector<HTMLLinkElement>('link[rel=help]')
  return link === null ? null : h('a', { href: link.href }, 'Docs')
}

function logo(): SVGElement {
  return s(
    'svg',
    { viewBox: '0 0 32 22', width: 30, height: 20, 'aria-hidden': 'true' },
    s('circle', { cx: 11, cy: 11, r: 8.5, fill: 'none', stroke: 'var(--leader)', 'stroke-width': 3 }),
    s('circle', { cx: 21, cy: 11, r: 8.5, fill: 'none', stroke: 'var(--follower)', 'stroke-width': 3 }),
  )
}
