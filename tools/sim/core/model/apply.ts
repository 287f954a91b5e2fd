/** Model rules for applying entries, membership changes and snapshots (§5.3, §7, thesis §4.3). */

import type { ConfState, Entry, LogIndex } from '../../../../src/core/types.ts'
import { applyChange, formatConfig, isMember, isSameConfig } from './configuration.ts'
import { updateConfirmedRound } from './reads.ts'
import { resetSession } from './replication.ts'
import { fail, type Server, type ModelState, type TraceEventOf } from './state.ts'

/** Checks that a new configuration comes from a committed change or from a snapshot. */
export function configChanged(
  state: ModelState,
  s: Server,
  { confState }: TraceEventOf<'configChanged'>,
): void {
  const m = state.currentMessage(s.id)
  if (m?.type === 'MsgSnap') {
    if (!isSameConfig(confState, m.snapshot.confState))
      fail(
        'Configure',
        s.id,
        `adopts ${formatConfig(confState)} from a snapshot with ${formatConfig(m.snapshot.confState)} (§7)`,
      )
  } else checkChange(s, confState)
  if (s.leadership !== null) {
    const { leadership, config } = s
    for (const id of [...config.voters, ...config.votersOutgoing, ...config.learners])
      if (!isMember(confState, id)) resetSession(leadership, id)
    for (const id of [...confState.voters, ...confState.learners])
      if (!isMember(config, id)) resetSession(leadership, id)
  }
  s.config = confState
  if (s.leadership !== null) updateConfirmedRound(s, s.leadership)
}

/** Checks that `confState` is the result of the next valid committed change (thesis §4.3). */
function checkChange(s: Server, confState: ConfState): void {
  for (let index = s.configIndex; ;) {
    const entry = s.log.nextChange(index, s.commit)
    if (entry === undefined)
      return fail(
        'Configure',
        s.id,
        `adopts ${formatConfig(confState)}, but there is no committed change after ${s.configIndex} (thesis §4.1)`,
      )
    index = entry.index
    const next = applyChange(s.config, entry.change)
    if (next === null) continue
    if (!isSameConfig(next, confState))
      fail(
        'Configure',
        s.id,
        `moves from ${formatConfig(s.config)} to ${formatConfig(confState)}, but the change at ${index} yields ${formatConfig(next)} (thesis §4.3)`,
      )
    s.configIndex = index
    return
  }
}

/** Checks that a snapshot replaces the log only if it is beyond the commit index and not in the log (§7). */
export function snapshotRestored(
  state: ModelState,
  s: Server,
  { index }: TraceEventOf<'snapshotRestored'>,
): void {
  const m = state.currentMessage(s.id)
  if (m?.type !== 'MsgSnap' || m.snapshot.index !== index || m.term > s.term)
    return fail('InstallSnapshot', s.id, `accepts a snapshot at ${index} that it has not received (§7)`)
  const { term, confState } = m.snapshot
  if (index <= s.commit)
    fail('InstallSnapshot', s.id, `accepts a snapshot at ${index}, but ${s.commit} is committed (§7)`)
  if (s.log.term(index) === term)
    fail(
      'InstallSnapshot',
      s.id,
      `discards its log for a snapshot at ${index}, but already holds ${term}/${index} (§7)`,
    )
  if (term > s.term)
    fail('InstallSnapshot', s.id, `accepts a snapshot of term ${term} while in term ${s.term} (§5.1)`)
  if (!isSameConfig(s.config, confState))
    fail(
      'InstallSnapshot',
      s.id,
      `accepts a snapshot at ${index} without adopting its configuration ${formatConfig(confState)} (§7)`,
    )
  s.log.reset({ index, term })
  s.tails.push(s.log.last)
  s.commit = index
  s.configIndex = index
  s.pendingSnapshot = index
}

/** Checks that committed entries are applied once and in order (figure 3, State Machine Safety). */
export function applied(state: ModelState, s: Server, entry: Entry): void {
  const { index, term } = entry
  if (index !== s.applied + 1 || index > s.commit)
    fail(
      'Apply',
      s.id,
      `applies ${index} when it has applied ${s.applied} and ${s.commit} is committed (§5.3)`,
    )
  if (state.committedTerm(index) !== term)
    fail(
      'Apply',
      s.id,
      `applies ${term}/${index}, but the committed term there is ${state.committedTerm(index) ?? 'none'} (figure 3)`,
    )
  s.applied = index
  if (entry.type === 'EntryNormal') return
  const { configured } = s
  const next = applyChange(s.appliedConfig, entry.change) ?? s.appliedConfig
  if (configured?.index !== index || !isSameConfig(configured.config, next))
    fail(
      'ApplyChange',
      s.id,
      `reports ${configured === null ? 'no configuration' : formatConfig(configured.config)} after the change at ${index}, expected ${formatConfig(next)} (thesis §4.3)`,
    )
  s.appliedConfig = next
  state.recordConfig(index, next)
}

/** Checks that a new snapshot has the applied index and configuration (§7). */
export function snapshotted(s: Server, index: LogIndex, confState: ConfState): void {
  if (index !== s.applied || !isSameConfig(confState, s.appliedConfig))
    fail(
      'Snapshot',
      s.id,
      `takes a snapshot at ${index} with ${formatConfig(confState)}, but has applied ${s.applied} with ${formatConfig(s.appliedConfig)} (§7)`,
    )
}

/** Checks that the state machine is restored only from an accepted, newer snapshot. */
export function restored(state: ModelState, s: Server, index: LogIndex, confState: ConfState): void {
  if (s.pendingSnapshot === null || index > s.pendingSnapshot || index <= s.applied)
    fail(
      'Restore',
      s.id,
      `restores snapshot ${index} with applied index ${s.applied} and pending snapshot ${s.pendingSnapshot ?? 'none'} (§7)`,
    )
  const config = state.configAt(index)
  if (config === null || !isSameConfig(config, confState))
    fail(
      'Restore',
      s.id,
      `restores snapshot ${index} with the wrong configuration ${formatConfig(confState)} (§7)`,
    )
  s.applied = index
  s.appliedConfig = confState
  if (index === s.pendingSnapshot) s.pendingSnapshot = null
}
