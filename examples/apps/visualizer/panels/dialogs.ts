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

const sharedHelp = {
  Nodes:
    'Select a node for its state and actions. Its ring is its election timer, and the bars are queued messages. Amber values are out of date.',
  Messages: 'Votes are orange, entries are green, and responses are dotted. Point at one for its content.',
  Logs: 'Colors are terms. Committed entries are solid, uncommitted ones dashed, and hatched ones are not on disk yet. The vertical line is the commit index.',
}

const help = {
  ...sharedHelp,
  Client:
    'The list beside the command chooses its recipient. To write to an old leader, cut off the leader, switch off the rule that appears in the inspector before it steps down, and choose that node.',
  Timeline:
    '★ marks a new leader, ✕ a crash and ↑ a start. Drag to rewind. Acting in the past discards the future, and Undo restores it.',
  Keyboard:
    'Space plays or pauses, and the period goes to the next event. In a lesson, the arrow keys change the step.',
}

const liveHelp = {
  ...sharedHelp,
  Store:
    'Select a key in the inspector to read, change or delete it. Text in quotes is a JSON string, and 0x starts bytes that are not UTF-8. To submit a key that contains =, quote it: "a=b"=1.',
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

/** Opens a dialog. Escape or a click beside it closes it. */
export function dialog(title: string, ...content: HTMLElement[]): HTMLDialogElement {
  const element = h('dialog', { 'aria-label': title }) as HTMLDialogElement
  const close = h('button', { class: 'plain', 'aria-label': 'Close', onclick: () => element.close() }, '✕')
  element.append(h('header', {}, h('h2', {}, title), close), ...content)
  // The dialog is also the target of a click on its padding, and of a selection that ends on the backdrop.
  let isOnBackdrop = false
  element.addEventListener('mousedown', ({ clientX: x, clientY: y }) => {
    const { left, right, top, bottom } = element.getBoundingClientRect()
    isOnBackdrop = x < left || x > right || y < top || y > bottom
  })
  element.addEventListener('click', ({ target }) => {
    const isLink = target instanceof Element && target.closest('a') !== null
    if (isLink || (target === element && isOnBackdrop)) element.close()
  })
  element.addEventListener('close', () => element.remove())
  showDialog(element)
  return element
}

/** Shows a new dialog, or one that has been closed. */
export function showDialog(element: HTMLDialogElement): void {
  document.body.append(element)
  element.showModal()
}
