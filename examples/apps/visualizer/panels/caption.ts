/** The line below the nodes outside a lesson: a hint, or the latest notable event. */

import type { Frame, Panel } from '../app.ts'
import { describeRecord } from '../trace/describe.ts'
import { nodeName } from '../trace/names.ts'
import { leaderOf } from '../trace/view.ts'
import { byId, setText } from './dom.ts'
import { electionHint } from './election-hint.ts'
import { actionsOf } from './node-actions.ts'

/** Bounds the search for a notable event. */
const maxScanned = 400

export class Caption implements Panel {
  draw(frame: Frame): void {
    setText(byId('caption'), electionHint(frame) ?? describeLatest(frame))
  }
}

function describeLatest(frame: Frame): string {
  const { source, view, t } = frame
  const { trace } = source
  const count = trace.countAt(t)
  for (const record of trace.records.slice(Math.max(0, count - maxScanned), count).toReversed()) {
    const description = describeRecord(record)
    if (description?.isNotable === true) return description.text
  }
  if (view.nodes.length === 0)
    return 'No node has responded yet. Start a cluster with: npm run kv -- up --nodes 3 --faults'
  const leader = leaderOf(view)
  if (leader === null) return ''

  // A live cluster offers faults only if it was started with `--faults`.
  const purpose = actionsOf(leader, frame).length > 0 ? 'inject a fault' : 'inspect it'
  return `${nodeName(leader.id)} is the leader. Select a node to ${purpose}.`
}
