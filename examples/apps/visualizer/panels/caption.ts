/** The line below the nodes in free play: the latest notable event, or a message to the user. */

import type { Frame, Panel } from '../app.ts'
import { describeRecord } from '../trace/describe.ts'
import { nodeName } from '../trace/names.ts'
import { leaderOf } from '../trace/view.ts'
import { byId, setText } from './dom.ts'

const announcementMs = 2500
/** Bounds the search for a notable event. */
const maxScanned = 400

export class Caption implements Panel {
  #announcedUntilMs = 0

  /** Shows `text` for a while and reads it to screen readers. `null` withdraws the last announcement. */
  announce(text: string | null): void {
    this.#announcedUntilMs = text === null ? 0 : performance.now() + announcementMs
    if (text !== null) for (const id of ['caption', 'live-region']) setText(byId(id), text)
  }

  draw(frame: Frame): void {
    if (performance.now() >= this.#announcedUntilMs) setText(byId('caption'), describeLatest(frame))
  }
}

function describeLatest({ source: { trace }, view, t }: Frame): string {
  const count = trace.countAt(t)
  for (const record of trace.records.slice(Math.max(0, count - maxScanned), count).toReversed()) {
    const description = describeRecord(record)
    if (description?.isNotable === true) return description.text
  }
  if (view.nodes.length === 0)
    return 'No node has responded yet. Start a cluster with: npm run kv -- up --nodes 3 --faults'
  const leader = leaderOf(view)
  return leader === null ? '' : `${nodeName(leader.id)} is the leader. Select a node to inject a fault.`
}
