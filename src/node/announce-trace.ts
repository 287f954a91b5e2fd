/** What the core tells its trace, as events of the node. */

import type { TraceEvent } from '../core/trace.ts'
import type { Entry } from '../core/types.ts'
import type { Announcer } from './events.ts'

/** Notes what of it is of interest outside. */
export function announceTrace(announcer: Announcer, event: TraceEvent): void {
  const { term } = event
  if (event.type === 'termChanged') announcer.note('termChanged', event)
  else if (event.type === 'roleChanged')
    announcer.note('roleChanged', { from: event.from, to: event.to, term })
  else if (event.type === 'electionStarted')
    announcer.note('electionStarted', { term, preVote: event.preVote })
  else if (event.type === 'voteGranted')
    announcer.note('voteGranted', { to: event.candidate, term: event.voteTerm, preVote: event.preVote })
  else if (event.type === 'leaderChanged' && event.leader !== null)
    announcer.note('leaderElected', { leader: event.leader, term })
  else if (event.type === 'entriesAppended') {
    const { entries, truncatedFrom } = event
    const from = (entries[0] as Entry).index
    announcer.note('logAppended', { from, to: from + entries.length - 1, truncatedFrom, entries })
  } else if (event.type === 'committed') announcer.note('logCommitted', { index: event.to, term })
}
