/** The actions that the inspector offers for a node. */

import type { Action } from '../../../../tools/sim/core/index.ts'
import type { Frame } from '../app.ts'
import { nodeStateOf } from '../stage/node-glyph.ts'
import { omits } from '../trace/membership.ts'
import type { NodeView } from '../trace/view.ts'

export type NodeAction = readonly [label: string, tooltip: string, action: Action]

const opposites: Readonly<Record<string, string>> = {
  Restart: 'Crash',
  Recover: 'Fail',
  Resume: 'Pause',
  Reconnect: 'Cut off',
}

/** Identifies the button of an action. An action and its opposite share one, but two nodes never do. */
export function keyOf(id: number, label: string): string {
  return `${id} ${opposites[label] ?? label}`
}

export function actionsOf(node: NodeView, { view, source }: Frame): NodeAction[] {
  const { id, isUp, isPaused } = node
  const pause: NodeAction = isPaused
    ? ['Resume', 'Continue, and handle the queued messages', { kind: 'resume', node: id }]
    : ['Pause', 'Stop the node’s clock and queue its incoming messages', { kind: 'pause', node: id }]

  if (source.kind === 'live') {
    if ((source.faults ?? []).length === 0) return []
    return isUp
      ? [['Fail', 'Stop the node’s clock and drop its messages', { kind: 'crash', node: id }], pause]
      : [['Recover', 'Let the node continue from where it failed', { kind: 'restart', node: id }]]
  }

  const state = nodeStateOf(node, view)
  const { separated } = view
  const isRemoved = omits(view.config, id)
  const crash: NodeAction = isRemoved
    ? ['Shut down', 'Stop this node, which is not a member', { kind: 'crash', node: id }]
    : ['Crash', 'Simulate a power failure; unsynced writes may be lost', { kind: 'crash', node: id }]
  const actions: NodeAction[] = isUp
    ? [crash, pause]
    : [['Restart', 'Restart from the contents of the disk', { kind: 'restart', node: id }]]
  actions.push(
    separated.includes(id)
      ? [
          'Reconnect',
          'Move the node back to the others',
          { kind: 'partition', nodes: separated.filter((other) => other !== id) },
        ]
      : [
          'Cut off',
          'Move the node to the other side of a partition',
          { kind: 'partition', nodes: [...separated, id] },
        ],
  )

  if (state === 'follower' || state === 'candidate' || state === 'pre-candidate') {
    actions.push(
      ['Start election', 'Campaign without waiting for the timer (§5.2)', { kind: 'campaign', node: id }],
      ['Make leader', 'Transfer leadership to this node (thesis §3.10)', { kind: 'transfer', to: id }],
    )
  }

  const change = (type: 'AddNode' | 'RemoveNode'): Action => ({
    kind: 'change',
    changes: [{ type, nodeId: id }],
    transition: 'auto',
  })
  if (state === 'learner' || state === 'non-member')
    actions.push(['Promote', 'Make this node a voter (thesis §4.2.1)', change('AddNode')])
  if (!isRemoved)
    actions.push(['Remove', 'Remove this node from the configuration (§6)', change('RemoveNode')])
  return actions
}
