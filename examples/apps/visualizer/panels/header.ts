/** The header: the list of lessons and, in free play, the term, leader and commit index. */

import type { App, Frame, Panel } from '../app.ts'
import { freePlayLink } from '../session/link.ts'
import type { Badge } from '../source/source.ts'
import { nodeName } from '../trace/names.ts'
import { commitOf, leaderOf, termOf } from '../trace/view.ts'
import { helpDialog, lessonsDialog, shareDialog } from './dialogs.ts'
import { byId, h, s, setAttr, setText } from './dom.ts'
import { iconButton } from './icons.ts'
import { switchTheme } from './theme.ts'

const pausedBadge: Badge = { text: 'picture paused, not live', state: 'warning' }

export class Header implements Panel {
  readonly #app: App
  readonly #term = h('dd', {})
  readonly #leader = h('dd', {})
  readonly #commit = h('dd', {})
  readonly #source = h('span', { class: 'source in-play' })
  readonly #share: HTMLElement

  constructor(app: App) {
    this.#app = app
    this.#share = iconButton('link', 'Share this run', () => void shareDialog(app))
    const figure = (name: string, value: HTMLElement): HTMLElement => h('div', {}, h('dt', {}, name), value)
    byId('bar').append(
      h('h1', {}, docsLink({ 'aria-label': 'Docs' }, logo()) ?? logo(), h('span', {}, 'quorate')),
      h('h2', { id: 'lesson-title', class: 'in-lesson' }),
      h(
        'dl',
        { class: 'summary in-play' },
        figure('Term', this.#term),
        figure('Leader', this.#leader),
        figure('Committed', this.#commit),
      ),
      this.#source,
      h(
        'nav',
        {},
        h('button', { class: 'plain', onclick: lessonsDialog }, 'Lessons'),
        h('a', { class: 'in-lesson', href: freePlayLink }, 'Free play'),
        docsLink({ id: 'docs' }, 'Docs'),
        h(
          'span',
          { class: 'in-play' },
          this.#share,
          iconButton('help', 'Help', () => helpDialog(app)),
        ),
        iconButton('theme', 'Toggle dark mode', switchTheme),
      ),
    )
  }

  draw({ view, source }: Frame): void {
    const leader = leaderOf(view)
    setText(this.#term, String(termOf(view)))
    setText(this.#leader, leader === null ? '–' : nodeName(leader.id))
    setText(this.#commit, String(commitOf(view)))
    const badge = source.kind === 'live' && !this.#app.player.isPlaying ? pausedBadge : source.badge()
    setText(this.#source, badge.text)
    setAttr(this.#source, 'data-state', badge.state)
    this.#share.hidden = source.kind === 'live'
  }
}

/** Returns a link to the documentation site if the page is part of it. See tools/docs/visualizer.ts. */
function docsLink(attributes: Record<string, string>, content: string | Element): HTMLElement | null {
  const link = document.querySelector<HTMLLinkElement>('link[rel=help]')
  return link === null ? null : h('a', { href: link.href, ...attributes }, content)
}

function logo(): SVGElement {
  return s(
    'svg',
    { viewBox: '0 0 32 22', width: 30, height: 20, 'aria-hidden': 'true' },
    s('circle', { cx: 11, cy: 11, r: 8.5, fill: 'none', stroke: 'var(--leader)', 'stroke-width': 3 }),
    s('circle', { cx: 21, cy: 11, r: 8.5, fill: 'none', stroke: 'var(--follower)', 'stroke-width': 3 }),
  )
}
