/** How a node comes to be: from its options and what its storage holds, for the first time or again (figure 2). */

import { changeConfig } from '../confchange/changer.ts'
import { ConfChangeError, OptionsError } from '../errors.ts'
import { flawed } from '../log/checked-reader.ts'
import type { StoredConfState } from '../log/log-reader.ts'
import { RaftLog } from '../log/raft-log.ts'
import type { ResolvedRaftOptions } from '../options.ts'
import { canonicalConfState } from '../conf-state.ts'
import type { ConfState, HardState, LogIndex, Term } from '../types.ts'
import { Outbox } from './outbox.ts'
import type { Raft } from './state.ts'
import { drawElectionTimeout } from './transitions.ts'

/** A follower with the term, the vote and the log of its storage. Throws where these do not fit together. */
export function startRaft(options: ResolvedRaftOptions): Raft {
  const log = new RaftLog(options.storage, options.maxCommittedSizePerReady)
  const hardState = log.stored.hardState()
  const stored = log.stored.confState()
  checkHardState(log, hardState)
  if (!options.etcdCompat) checkMembership(stored)
  const applied = appliedAtStart(options, log)
  checkReach(log, 'confState()', stored.index)
  // What was applied was committed, whatever the stored commit index says: on its own it is written without a sync.
  log.commitTo(Math.max(hardState?.commit ?? 0, stored.index, applied))
  log.appliedTo(applied, 0)
  log.durableTo(options.etcdCompat ? Infinity : log.committed)
  const config = configAtStart(log, canonicalConfState(stored.confState), stored.index, applied)
  const configIndex = Math.max(stored.index, applied)
  const term = termAtStart(options, log, hardState)
  const raft: Raft = {
    id: options.id,
    options,
    log,
    outbox: new Outbox(options.asyncStorageWrites),
    term,
    vote: term === hardState?.term ? hardState.vote : null,
    role: { name: 'follower', leader: null },
    config,
    configIndex,
    appliedConfig: config,
    appliedConfigIndex: configIndex,
    readStates: [],
    droppedReads: [],
    ticks: 0,
    // Before a restart it may have confirmed a leader's lease, and does not remember when (thesis §6.4.1).
    promisedUntil:
      options.readOnly === 'lease-based' && hardState !== null && !options.etcdCompat
        ? options.electionTick
        : 0,
    electionElapsed: 0,
    heartbeatElapsed: 0,
    randomizedElectionTimeout: options.electionTick,
    priority: options.priority,
  }
  drawElectionTimeout(raft)
  return raft
}

function checkHardState(log: RaftLog, hardState: HardState | null): void {
  const { firstIndex, lastIndex } = log
  const { term, commit } = hardState ?? { term: 0, commit: 0 }
  if (commit > lastIndex)
    throw flawed(
      'hardState()',
      `its log ends at ${lastIndex}, before commit index ${commit}: entries were lost`,
      hardState,
    )
  if (lastIndex >= firstIndex && term < log.lastTerm)
    throw flawed(
      'hardState()',
      `its log is of term ${log.lastTerm}, later than ${term}: a vote was lost`,
      hardState,
    )
}

/** Whoever begins without those who are voters takes the next change of the membership for all of it, and may elect itself. */
function checkMembership(stored: StoredConfState): void {
  const { index, confState } = stored
  // As of index 0 no entry and no snapshot tells of any: who joins later would never hear of them.
  if (index > 0 === confState.voters.length > 0) return
  throw flawed('confState()', index > 0 ? 'it names no voter' : 'no snapshot tells of its voters', stored)
}

/** A snapshot that a group begins with is of term 1 and says nothing; one of a later term says that there was an election. */
function termAtStart(options: ResolvedRaftOptions, log: RaftLog, hardState: HardState | null): Term {
  const term = hardState?.term ?? 0
  return log.lastTerm > 1 && !options.etcdCompat ? Math.max(term, log.lastTerm) : term
}

function appliedAtStart(options: ResolvedRaftOptions, log: RaftLog): LogIndex {
  const { firstIndex, lastIndex } = log
  const applied = options.applied ?? snapshotIndex(log)
  if (applied < firstIndex - 1 || applied > lastIndex)
    throw new OptionsError(
      'applied',
      `from ${firstIndex - 1} to ${lastIndex}`,
      applied,
      'Pass that of the state machine',
    )
  return applied
}

/** Where a state machine goes on that was rebuilt from the snapshot. */
function snapshotIndex(log: RaftLog): LogIndex {
  const snapshot = log.stored.snapshot()
  // Without one nothing but the beginning of the log says what the state machine can hold.
  if (snapshot === 'temporarily-unavailable' || snapshot.index === 0) return log.firstIndex - 1
  checkReach(log, 'snapshot()', snapshot.index)
  return snapshot.index
}

/** From what storage starts with, its log must go on: what lies between would be lost. */
function checkReach({ firstIndex, lastIndex }: RaftLog, call: string, index: LogIndex): void {
  if (index < firstIndex - 1 || index > lastIndex)
    throw flawed(`${call}.index`, `its log goes from ${firstIndex} to ${lastIndex}`, index)
}

/** What the state machine had applied is not handed out again, its membership changes neither: they are made up for here. */
function configAtStart(log: RaftLog, confState: ConfState, index: LogIndex, applied: LogIndex): ConfState {
  let config = confState
  for (const entry of log.confChanges(index + 1, applied + 1)) {
    try {
      config = changeConfig(config, entry.change).config
    } catch (error) {
      // The application may have skipped a change that was impossible, then and now.
      if (!(error instanceof ConfChangeError)) throw error
    }
  }
  return config
}
