/** The legend: a compact row below the logs, and the complete list in the help dialog. */

import { byId, h } from './dom.ts'

interface Item {
  /** The CSS classes of the sample. */
  readonly sample: string
  /** The text inside the sample. */
  readonly text?: string
  readonly meaning: string
  /** The label in the compact row, if the item appears there. */
  readonly short?: string
}

/** The compact row shows as many items as fit, in this order. */
const sections: Readonly<Record<string, readonly Item[]>> = {
  Logs: [
    { sample: 'entry', short: 'committed', meaning: 'Committed: safe to apply. The color shows the term.' },
    { sample: 'entry open', short: 'uncommitted', meaning: 'Uncommitted, as far as this node knows' },
    { sample: 'plain', text: 'T2', short: 'term 2', meaning: 'The term in which the entry was created' },
    { sample: 'entry open hatch', short: 'not on disk', meaning: 'Not on disk yet: a crash can lose it' },
    { sample: 'plain', text: '┃', meaning: 'The commit index: the last committed entry' },
    { sample: 'entry down', meaning: 'The node is down. Its log remains on its disk.' },
    { sample: 'plain', text: 'no-op', meaning: 'The empty entry that each new leader appends' },
    { sample: 'plain', text: '+n6', meaning: 'A membership change: + adds a voter, − removes one' },
    { sample: 'entry snapshot', meaning: 'A snapshot of the values replaces old entries' },
  ],
  Nodes: [
    {
      sample: 'value',
      text: 'x=2',
      short: 'value',
      meaning: 'The node’s values: the result of its applied entries',
    },
    {
      sample: 'value stale',
      text: 'x=1',
      short: 'stale',
      meaning: 'Stale: another node has applied a newer write',
    },
    {
      sample: 'timer',
      short: 'election timer',
      meaning: 'Election timer: an election starts when it runs out',
    },
    { sample: 'vote', text: '✓', meaning: 'A vote that a candidate has received' },
    { sample: 'disk', meaning: 'Disk: dashed while writing, amber if slow, red if faulty' },
    { sample: 'queue', meaning: 'Messages that wait to be processed' },
    { sample: 'outline', meaning: 'Surrounds the voters, if some nodes do not vote' },
    { sample: 'plain warning', text: '✕', meaning: 'A link that is cut' },
    { sample: 'wall', meaning: 'A partition: only the client can reach both sides' },
  ],
  Messages: [
    { sample: 'message triangle', short: 'vote', meaning: 'Vote request' },
    { sample: 'message', short: 'entries', meaning: 'Append: carries log entries' },
    { sample: 'message small', short: 'heartbeat', meaning: 'Heartbeat' },
    { sample: 'message hollow', short: 'response', meaning: 'Hollow: a response' },
    { sample: 'message square', meaning: 'Snapshot' },
    { sample: 'message diamond', meaning: 'Confirms leadership for a read' },
    { sample: 'plain election', text: '✳', meaning: 'A burst: the message is lost' },
  ],
  Client: [
    { sample: 'plain leader', text: 'OK', meaning: 'The command is committed and applied' },
    { sample: 'plain warning', text: 'failed', meaning: 'The request had no effect and can be retried' },
    { sample: 'plain warning', text: 'unknown', meaning: 'The command may or may not take effect' },
  ],
  Timeline: [
    { sample: 'plain election', text: '▴', meaning: 'An election starts' },
    { sample: 'plain leader', text: '★', meaning: 'A leader is elected' },
    { sample: 'plain warning', text: '✕', meaning: 'A node crashes' },
    { sample: 'plain', text: '↑', meaning: 'A node starts' },
    { sample: 'plain', text: '◆', meaning: 'A request or an injected fault' },
    { sample: 'plain change', text: '○ ■', meaning: 'A membership change; an installed snapshot' },
  ],
}

function renderItem({ sample, text = '' }: Item, label: string): HTMLElement {
  return h('li', {}, h('i', { class: `swatch ${sample}`, 'aria-hidden': 'true' }, text), label)
}

/** Fills the row below the logs. Its button calls `showAll`. */
export function initLegend(showAll: () => void): void {
  const items = Object.values(sections)
    .flat()
    .flatMap((item) => (item.short === undefined ? [] : renderItem(item, item.short)))
  byId('legend').append(h('ul', {}, ...items), h('button', { class: 'plain', onclick: showAll }, 'Legend'))
}

export function fullLegend(): HTMLElement[] {
  return Object.entries(sections).flatMap(([name, items]) => [
    h('h3', {}, name),
    h('ul', { class: 'legend' }, ...items.map((item) => renderItem(item, item.meaning))),
  ])
}
