/** The tabbed sidebar. */

import type { App, Frame, Panel } from '../app.ts'
import { byId, h, setAttr } from './dom.ts'

interface Tab extends Panel {
  readonly element: HTMLElement
}

export class Sidebar implements Panel {
  readonly #tabs: readonly Tab[]
  readonly #buttons: readonly HTMLElement[]
  readonly #app: App
  #activeIndex = 0

  constructor(app: App, tabsByName: Readonly<Record<string, Tab>>) {
    const tabs = Object.values(tabsByName)
    this.#app = app
    this.#tabs = tabs

    this.#buttons = Object.keys(tabsByName).map((name, tabIndex) =>
      h(
        'button',
        {
          class: 'tab plain',
          role: 'tab',
          id: `tab-${tabIndex}`,
          'aria-controls': `panel-${tabIndex}`,
          onclick: () => {
            this.#open(tabIndex)
          },
        },
        name,
      ),
    )

    const bar = h('div', { class: 'tabs', role: 'tablist', 'aria-label': 'Panels' }, ...this.#buttons)
    bar.addEventListener('keydown', (event) => {
      const delta = event.key === 'ArrowRight' ? 1 : event.key === 'ArrowLeft' ? -1 : 0
      if (delta === 0) return
      event.stopPropagation()
      this.#open((this.#activeIndex + delta + tabs.length) % tabs.length)
      this.#buttons[this.#activeIndex]?.focus()
    })

    byId('side').append(
      bar,
      ...tabs.map(({ element }, tabIndex) => {
        element.classList.add('panel')
        element.id = `panel-${tabIndex}`
        element.setAttribute('role', 'tabpanel')
        element.setAttribute('aria-labelledby', `tab-${tabIndex}`)
        element.tabIndex = 0
        return element
      }),
    )
    this.#show(0)
  }

  /** Shows the top of a tab. A phone scrolls only as far as it must, because scrolling hides the logs. */
  reveal(tabIndex: number): void {
    this.#show(tabIndex)
    this.#tabs[tabIndex]?.element.scrollTo(0, 0)
    byId('main').scrollTo(0, 0)
    byId('side').scrollIntoView({ block: 'nearest' })
  }

  /** Shows a tab, and scrolls all of it into view. */
  #open(tabIndex: number): void {
    this.#show(tabIndex)
    this.#tabs[tabIndex]?.element.scrollIntoView({ block: 'nearest' })
  }

  #show(tabIndex: number): void {
    this.#activeIndex = tabIndex
    for (const [index, { element }] of this.#tabs.entries()) {
      element.hidden = index !== tabIndex
      const button = this.#buttons[index]
      if (button === undefined) continue
      setAttr(button, 'aria-selected', index === tabIndex ? 'true' : 'false')
      button.tabIndex = index === tabIndex ? 0 : -1
    }
    this.#app.redraw()
  }

  draw(frame: Frame): void {
    const tab = this.#tabs[this.#activeIndex] as Tab
    tab.draw(frame)
    byId('side').classList.toggle('has-more', continuesBelow(tab.element))
  }
}

/** Returns whether content lies below the visible part of a panel. Both the panel and the page can scroll. */
function continuesBelow(panel: HTMLElement): boolean {
  const visibleBottom = Math.min(...[panel, byId('main')].map((box) => box.getBoundingClientRect().bottom))
  return (panel.lastElementChild?.getBoundingClientRect().bottom ?? 0) > visibleBottom + 1
}
