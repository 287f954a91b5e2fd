/** The dialogs: the list of lessons, the help and the link to a run. */

import { LinkError, runLink } from '../../../../tools/sim/run-link.ts'
import type { App } from '../app.ts'
import { lessons } from '../lessons/index.ts'
import { lessonLink } from '../session/link.ts'
import { h } from './dom.ts'
import { showNotice } from './notice.ts'

export function lessonsDialog(): void {
  const items = lessons.map(({ name, title, summary, section }) =>
    h(
      'li',
      {},
      h('a', { href: lessonLink(name) }, h('b', {}, title), h('span', {}, summary), h('small', {}, section)),
    ),
  )
  dialog(
    'Lessons',
    h('ol', { class: 'lesson-list' }, ...items),
    h('p', {}, 'Section numbers refer to the Raft paper and to Ongaro’s thesis.'),
  )
}

const help = {
  Nodes:
    'Select a node to see its state and its actions. Its outer ring is its election timer, and the bars beside it are queued messages. Its values are amber while another node has applied a newer write.',
  Messages:
    'Votes are orange, entries are green, and responses are dotted. Point at a message to see its content.',
  Logs: 'The color of an entry shows its term. Committed entries are solid, uncommitted ones dashed, and hatched ones are not on disk yet. The vertical line is the node’s commit index.',
  Timeline:
    '★ marks a new leader, ✕ a crash and ↑ a start. Drag to rewind. Acting in the past discards the future.',
  Keyboard:
    'Space plays or pauses, and the period goes to the next event. In a lesson, the arrow keys change the step.',
}

const liveHelp = {
  ...help,
  Store:
    'The inspector lists the keys that the selected node reports. A search also selects the values below every node. A value that is not UTF-8 is shown in hexadecimal.',
  Timeline:
    '★ marks a new leader, ✕ a failure and ↑ a connection to a node. Drag to rewind. Pausing and rewinding change only the picture, not the cluster.',
  Keyboard: 'Space plays or pauses the picture, and the period goes to the next event.',
}

export function helpDialog({ source }: App): void {
  const [introduction, sections] =
    source.kind === 'live'
      ? [
          'This page shows a running cluster, with its real network and disks. Submit writes to its store.',
          liveHelp,
        ]
      : ['Each node runs the quorate library in this page, on a simulated network and disk.', help]
  dialog(
    'Help',
    h('p', {}, introduction),
    ...Object.entries(sections).flatMap(([name, text]) => [h('h3', {}, name), h('p', {}, text)]),
  )
}

export async function shareDialog({ source, player }: App): Promise<void> {
  if (source.kind === 'live') return
  player.isPlaying = false
  try {
    linkDialog(new URL(await runLink(source.recording, player.t), location.href).href)
  } catch (error) {
    if (!(error instanceof LinkError)) throw error
    showNotice(error.message)
  }
}

function linkDialog(url: string): void {
  const input = h('input', { readonly: true, value: url, 'aria-label': 'Link' }) as HTMLInputElement
  const copy = h('button', {}, 'Copy')
  copy.addEventListener('click', () => {
    input.select()
    navigator.clipboard.writeText(url).then(
      () => (copy.textContent = 'Copied'),
      () => (copy.textContent = 'Copy manually'),
    )
  })
  const text = 'This link contains the seed and your actions. It opens the same run at the same time.'
  dialog('Share this run', h('p', {}, text), h('div', { class: 'copy' }, input, copy))
}

function dialog(title: string, ...content: HTMLElement[]): void {
  const element = h('dialog', { 'aria-label': title }) as HTMLDialogElement
  const close = h('button', { class: 'plain', 'aria-label': 'Close', onclick: () => element.close() }, '✕')
  element.append(h('header', {}, h('h2', {}, title), close), ...content)
  element.addEventListener('click', ({ target }) => {
    // Close when the backdrop or a link is clicked.
    if (target === element || (target instanceof Element && target.closest('a') !== null)) element.close()
  })
  element.addEventListener('close', () => element.remove())
  document.body.append(element)
  element.showModal()
}
