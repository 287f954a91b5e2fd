/** The help and share dialogs. */

import { keyTable } from '../keys.ts'
import { h } from './dom.ts'
import { fullLegend } from './legend.ts'

/** Opens the legend and the list of shortcuts. */
export function helpDialog(): HTMLDialogElement {
  return dialog(
    'Help',
    h(
      'p',
      {},
      'Each node runs the quorate library in this page, on a simulated network and disk. A run is determined by its seed and your actions, so a link reproduces it exactly.',
    ),
    introLink(),
    ...fullLegend(),
    h('h3', {}, 'Keyboard'),
    h(
      'table',
      { class: 'keys' },
      h(
        'tbody',
        {},
        ...keyTable.map(([key, text]) =>
          h(
            'tr',
            {},
            h('th', { scope: 'row' }, ...key.split(' ').map((item) => h('kbd', {}, item))),
            h('td', {}, text),
          ),
        ),
      ),
    ),
  )
}

export function introLink(): HTMLElement {
  return h('p', {}, h('a', { href: '#lesson=introduction' }, 'New to Raft? Start with the introduction.'))
}

/** Opens a dialog with the link and, if there is one, the equivalent command line. */
export function linkDialog(url: string, command: string | null): HTMLDialogElement {
  const copy = async (text: string, target: EventTarget | null): Promise<void> => {
    const copied = await navigator.clipboard.writeText(text).then(
      () => true,
      () => false,
    )
    if (target instanceof HTMLElement) target.textContent = copied ? 'Copied' : 'Copy manually'
  }
  const row = (label: string, text: string): HTMLElement =>
    h(
      'div',
      { class: 'copy' },
      h(
        'label',
        {},
        label,
        h('input', {
          readonly: true,
          value: text,
          onfocus: (event: FocusEvent) => {
            ;(event.target as HTMLInputElement).select()
          },
        }),
      ),
      h('button', { onclick: ({ target }: Event) => void copy(text, target) }, 'Copy'),
    )
  return dialog(
    'Share this run',
    h(
      'p',
      {},
      `This link (${url.length.toLocaleString('en')} characters) contains the seed and your actions. It opens the same run at the same time.`,
    ),
    row('Link', url),
    command === null ? null : row('Command line', command),
  )
}

function dialog(title: string, ...content: (HTMLElement | null)[]): HTMLDialogElement {
  const element = h('dialog', { 'aria-label': title }) as HTMLDialogElement
  element.append(
    h(
      'header',
      {},
      h('h2', {}, title),
      h(
        'button',
        {
          class: 'plain',
          'aria-label': 'Close',
          onclick: () => {
            element.close()
          },
        },
        '✕',
      ),
    ),
    ...content.filter((part) => part !== null),
  )
  element.addEventListener('click', ({ target }) => {
    // Close when the backdrop or a link is clicked.
    if (target === element || target instanceof HTMLAnchorElement) element.close()
  })
  element.addEventListener('close', () => {
    element.remove()
  })
  document.body.append(element)
  element.showModal()
  return element
}
