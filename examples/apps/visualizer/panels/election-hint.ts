/** Some lessons start elections only on cue, so an experiment with them inherits very long timeouts. */

import type { Frame } from '../app.ts'
import { maxLookahead } from '../source/simulated.ts'
import { sidesOf } from '../trace/partition.ts'
import { type NodeView, nodeOf } from '../trace/view.ts'

/** A campaign of this age, in microseconds, has failed. */
const campaignDuration = 500_000

/** Returns advice if a majority has no leader and will not soon elect one by itself, or else `null`. */
export function electionHint({ source, view, t }: Pick<Frame, 'source' | 'view' | 't'>): string | null {
  if (source.kind === 'live' || view.violation !== null) return null
  const { raft, tickMs } = source.recording.config
  const tick = 1000 * tickMs
  const majority = sidesOf(view).find(({ hasMajority }) => hasMajority)
  if (majority === undefined || raft.electionTick * tick <= maxLookahead) return null

  const leadsOrCampaigns = ({ isUp, isPaused, status, statusAt }: NodeView): boolean => {
    if (!isUp || isPaused || status === null || status.role === 'follower') return false
    return status.role === 'leader' || status.electionElapsed * tick + t - statusAt < campaignDuration
  }
  if (majority.ids.some((id) => leadsOrCampaigns(nodeOf(view, id) as NodeView))) return null
  return 'This run has long election timeouts. Select a node, and press Start election.'
}
