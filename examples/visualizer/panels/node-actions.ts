/** The inspector's controls for a node. */

import type { Action } from '../../../tools/core-sim/index.ts'
import type { App } from '../app.ts'
import type { NodeState } from '../stage/node-glyph.ts'
import type { NodeView } from '../trace/view.ts'
import { h } from './dom.ts'

export function nodeActions(app: App, { id, ignoresFsync }: NodeView, nodeState: NodeState): HTMLElement {
  const button = (text: string, tooltip: string, action: Action, className = ''): HTMLElement =>
    h(
      'button',
      {
        class: className,
        title: tooltip,
        onclick: () => {
          app.act(action)
        },
      },
      text,
    )
  const isDown = nodeState === 'down' || nodeState === 'unreadable'
  const processButtons = isDown
    ? [button('Restart', 'Restart from the contents of the disk', { kind: 'restart', node: id }, 'main')]
    : [
        button(
          'Crash',
          'Simulate a power failure; unsynced writes may be lost',
          { kind: 'crash', node: id },
          'danger',
        ),
        nodeState === 'paused'
          ? button(
              'Resume',
              'Resume the process and handle the queued messages',
              { kind: 'resume', node: id },
              'main',
            )
          : button('Pause', 'Suspend the process; incoming messages are queued', {
              kind: 'pause',
              node: id,
            }),
        nodeState === 'leader' || nodeState === 'paused'
          ? null
          : button('Start election', 'Campaign without waiting for the timeout (§5.2)', {
              kind: 'campaign',
              node: id,
            }),
        nodeState === 'leader' || nodeState === 'paused'
          ? null
          : button('Make leader', 'Transfer leadership to this node (thesis §3.10)', {
              kind: 'transfer',
              to: id,
            }),
      ].filter((item) => item !== null)
  return h(
    'div',
    { class: 'actions' },
    ...processButtons,
    advancedActions(app, { id, ignoresFsync }, nodeState),
  )
}

function advancedActions(
  app: App,
  { id, ignoresFsync }: Pick<NodeView, 'id' | 'ignoresFsync'>,
  nodeState: NodeState,
): HTMLElement {
  const change = (type: 'AddNode' | 'RemoveNode' | 'AddLearnerNode'): Action => ({
    kind: 'change',
    changes: [{ type, nodeId: id }],
    transition: 'auto',
  })
  const disk = (fault: 'stall' | 'fail' | 'dropFsync' | 'restoreFsync' | 'bitRot'): Action => ({
    kind: 'disk',
    node: id,
    fault,
    duration: 400_000,
  })
  const actions: readonly (readonly [string, string, Action])[] = [
    ...(nodeState === 'learner' || nodeState === 'non-member'
      ? [['Promote', 'Make this node a voter (thesis §4.2.1)', change('AddNode')] as const]
      : [['Demote', 'Make this node a learner', change('AddLearnerNode')] as const]),
    ['Remove', 'Remove this node from the configuration (§6)', change('RemoveNode')],
    ['Slow disk', 'Stall fsync for 400 ms', disk('stall')],
    ['Fail fsync', 'The next fsync fails, and the process restarts', disk('fail')],
    ignoresFsync
      ? ['Restore fsync', 'Make fsync persist data again', disk('restoreFsync')]
      : [
          'Ignore fsync',
          'Report success without persisting. Raft assumes a working fsync, so this can violate an invariant.',
          disk('dropFsync'),
        ],
    ['Corrupt record', 'Corrupt a stored record, which can prevent the next restart', disk('bitRot')],
  ]
  return h(
    'details',
    { class: 'more' },
    h('summary', {}, 'Membership, network, disk'),
    h(
      'div',
      { class: 'actions' },
      h(
        'button',
        {
          title: 'Disconnect this node from all peers',
          onclick: () => {
            app.isolate(id)
          },
        },
        'Isolate',
      ),
      ...actions.map(([text, tooltip, action]) =>
        h(
          'button',
          {
            title: tooltip,
            onclick: () => {
              app.act(action)
            },
          },
          text,
        ),
      ),
    ),
    linkForm(app, id),
  )
}

/** Creates the form that sets loss and delay on an outgoing link. */
function linkForm(app: App, from: number): HTMLElement {
  const to = h('select', { 'aria-label': 'Destination node' }) as HTMLSelectElement
  for (const { id } of app.view.nodes) if (id !== from) to.append(h('option', { value: id }, `n${id}`))
  const numberInput = (label: string, max: number): HTMLInputElement =>
    h('input', { type: 'number', min: 0, max, value: 0, 'aria-label': label }) as HTMLInputElement
  const loss = numberInput('Loss in percent', 100)
  const delay = numberInput('Delay in milliseconds', 10_000)
  const apply = (event: SubmitEvent): void => {
    event.preventDefault()
    const [percent, ms] = [Number(loss.value), Number(delay.value)]
    if (!(percent >= 0 && percent <= 100))
      return void app.announce(`Loss must be from 0 to 100 percent, got ${loss.value}`)
    if (!(ms >= 0 && ms <= 10_000))
      return void app.announce(`Delay must be from 0 to 10,000 ms, got ${delay.value}`)
    app.act({
      kind: 'link',
      from,
      to: Number(to.value),
      loss: Math.round(percent * 10_000),
      delay: Math.round(ms * 1000),
    })
  }
  const linkAction = (kind: 'cut' | 'reconnect') => (): void => {
    app.act({ kind, from, to: Number(to.value) })
  }
  return h(
    'form',
    { class: 'link-form', novalidate: true, onsubmit: apply },
    h('span', {}, `n${from} →`),
    to,
    loss,
    h('span', {}, '% loss'),
    delay,
    h('span', {}, 'ms delay'),
    h('button', { type: 'submit' }, 'Set'),
    h('button', { type: 'button', class: 'danger', onclick: linkAction('cut') }, 'Cut'),
    h('button', { type: 'button', onclick: linkAction('reconnect') }, 'Reconnect'),
  )
}
