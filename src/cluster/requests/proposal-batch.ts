/** Chooses the queued proposals for the next submission of `proposals.ts`, and packs them into entries. */

import { timeSliceMs } from '../../common/time/clock.ts'
import type { Config } from '../runtime/config.ts'
import { packEntries } from '../state/envelope.ts'
import type { ProposalAdmission } from './proposal-admission.ts'
import type { ProposalQueue } from './proposal-queue.ts'
import { type ApplySpeed, hasRoom, type ProposalWindow } from './proposal-window.ts'
import type { Proposal } from './proposal.ts'

export type BatchOptions = Config<'maxBatchBytes' | 'limits'>

interface Source {
  readonly queue: ProposalQueue<Proposal>
  readonly window: ProposalWindow
  readonly admission: ProposalAdmission
  /** Whether the batch goes to a leader other than this node. */
  readonly isForwarded: boolean
}

/**
 * A command fails after this many evaluations (runs on the leader, to compute its effect) have exceeded the
 * time limit. One is not enough, because it may have coincided with a pause of the process.
 */
const maxSlowEvaluations = 2

/**
 * Dequeues the proposals that fit in one request and in the window, which limits the number and size (`work`)
 * of unapplied proposals. The leader accepts or refuses a batch as a whole, so two priority classes (lanes)
 * get separate batches: `internal`, the node's own operations, and `high` if it is forwarded.
 * @param refuse - settles a proposal that must not be submitted, which removes it from the queue
 */
export function takeBatch(
  { maxBatchBytes, limits }: BatchOptions,
  { queue, window, admission, isForwarded }: Source,
  refuse: (proposal: Proposal, error: Error) => void,
): Proposal[] {
  const maxBytes = Math.min(limits.maxProposalBatchBytes, maxBatchBytes)
  const room = window.room()
  const proposals: Proposal[] = []
  let bytes = 0
  let work = 0

  // The callback returns whether to continue with the next proposal.
  queue.visit((proposal) => {
    if (proposal.slowEvaluations >= maxSlowEvaluations) {
      // Each slow evaluation has set `lastLeaderError`.
      refuse(proposal, proposal.lastLeaderError as Error)
      return true
    }

    const { lane } = proposal
    const firstLane = proposals[0]?.lane
    const isSeparate = firstLane === 'internal' || (firstLane === 'high' && isForwarded)
    if ((isSeparate && lane !== firstLane) || proposals.length >= limits.maxProposalsPerBatch) return false

    if (!hasRoom(room, lane, work, proposals.length)) {
      // The load shedder measures the throughput only while requests wait.
      admission.loadShedder.saturated()
      return false
    }

    const error = admission.checkSubmission(proposal, room, work)
    if (error !== null) {
      refuse(proposal, error)
      return true
    }

    bytes += proposal.data.length
    if (proposals.length > 0 && bytes > maxBytes) return false
    work += proposal.work
    queue.delete(proposal)
    proposals.push(proposal)
    return true
  })
  return proposals
}

/**
 * Packs a batch into entries that take about `timeSliceMs` each to apply, since neither reads nor results are
 * served within an entry. Internal operations stay apart, because some of them are applied outside a
 * transaction.
 */
export function toEntries(batch: Proposal[], { limits }: BatchOptions, backlog: ApplySpeed): Uint8Array[] {
  const singles = batch.map(({ data }) => data)
  if (!backlog.isMeasured || batch[0]?.lane === 'internal') return singles
  const commandsPerEntry = Math.min(limits.maxCommandsPerEntry, timeSliceMs / backlog.msPerCommand)
  return packEntries(singles, commandsPerEntry, limits.maxSharedEntryBytes)
}
