/** Does what is to be written fit to what is stored? Asked before anything changes, by every storage in the same words. */

import { assertValid, UsageError, wrongArgument } from '../core/errors.ts'
import type { Compacted, Unavailable } from '../core/log/log-reader.ts'
import { none } from '../core/list-parts.ts'
import type { ConfState, Entry, EntryId, HardState, LogIndex, Snapshot, Term } from '../core/types.ts'
import { isBytes, isCount, isObject, wholeFrom } from '../core/validity.ts'
import { batchFlaw, flawOf, membershipFlaw, unreadable } from './check-argument.ts'
import type { WriteBatch } from './storage.ts'

/** What has to be known of a log to tell what fits to it. */
export interface Outline {
  readonly snapshot: { readonly index: LogIndex } | null
  /** The entry before the first one. */
  readonly compacted: EntryId
  readonly lastIndex: LogIndex
  term(index: LogIndex): Term | Compacted | Unavailable
}

/**
 * Answers what `use` makes of the parts of a batch that fits. They are read once, for they may have getters; and handed on one by
 * one, since an object of them would be a tenth of all that a single entry allocates.
 */
export function withFittingBatch<Log extends Outline, Result>(
  log: Log,
  value: WriteBatch,
  use: (
    log: Log,
    hardState: HardState | null,
    entries: readonly Entry[],
    snapshot: Snapshot | null,
  ) => Result,
): Result {
  let hardState: HardState | null = null
  let entries: readonly Entry[] = none
  let snapshot: Snapshot | null = null
  let flaw: string | null = 'it is no object'
  try {
    if (isObject(value)) {
      ;({ hardState, entries, snapshot } = value)
      flaw = batchFlaw(hardState, entries, snapshot)
    }
  } catch {
    flaw = unreadable
  }
  assertValid(flaw, 'a proper batch to write', 'Append every Ready as it is', value)
  if (snapshot !== null) checkNewer(log, snapshot.index)
  if (entries.length > 0) {
    checkContiguous(entries, snapshot?.index ?? log.lastIndex)
    checkTerm(log, entries, snapshot)
  }
  return use(log, hardState, entries, snapshot)
}

/** May a snapshot of this node's own be stored? Answers the term of its entry. */
export function checkOwnSnapshot(
  outline: Outline,
  index: LogIndex,
  confState: ConfState,
  data: Uint8Array,
): Term {
  checkCount(index, 'Pass the applied index')
  checkNewer(outline, index)
  // Not against the stored commit index: with asynchronous writes an entry may be applied before that is written.
  const term = storedTerm(outline, index, 'Pass the applied index')
  const flaw = flawOf(() => membershipFlaw(confState) ?? (isBytes(data) ? null : 'the data is no Uint8Array'))
  assertValid(flaw, 'a proper snapshot', 'Pass what applyConfChange or skipConfChange answered', confState)
  return term
}

/** May this membership be stored? */
export function checkConfState(outline: Outline, confState: ConfState, index: LogIndex): void {
  const flaw = isCount(index) ? flawOf(() => membershipFlaw(confState)) : 'the index is no safe integer'
  assertValid(flaw, 'a proper membership', 'Pass what applyConfChange or skipConfChange answered', confState)
  if (index > outline.lastIndex) throw notStored(outline, index, 'Pass the index of a stored entry')
}

/** May the log be compacted up to there? Answers the term of that entry. */
export function checkCompact(outline: Outline, index: LogIndex): Term {
  checkCount(index, 'Pass the index of a stored entry')
  const compacted = outline.compacted.index
  if (index <= compacted)
    throw new UsageError(
      'ERR_COMPACTED',
      `Expected \`index\` to be beyond what is compacted, got ${index} with ${compacted} compacted`,
      'There is nothing to do',
      index,
    )
  const term = storedTerm(outline, index, 'Pass a smaller one')
  const covered = outline.snapshot?.index ?? 0
  if (index > covered)
    throw wrongArgument(
      'index',
      `at most that of the snapshot, ${covered}`,
      'Call createSnapshot first',
      index,
    )
  return term
}

function checkCount(index: unknown, fix: string): void {
  if (!isCount(index)) throw wrongArgument('index', wholeFrom(0), fix, index)
}

function checkContiguous(entries: readonly Entry[], last: LogIndex): void {
  const first = entries[0]?.index ?? 0
  if (first > last + 1)
    throw wrongArgument('entries[0].index', `at most ${last + 1}`, 'Append every Ready, in order', first)
}

/** Terms never fall from one entry to the next. What a hard state says is not for a storage to judge. */
function checkTerm(outline: Outline, entries: readonly Entry[], snapshot: Snapshot | null): void {
  const base = snapshot ?? outline.compacted
  // What lies before that is not stored.
  const first = entries[Math.max(0, base.index + 1 - (entries[0]?.index ?? 0))]
  if (first === undefined) return
  const known = first.index === base.index + 1 ? base.term : outline.term(first.index - 1)
  const before = typeof known === 'string' ? 0 : known
  if (first.term < before)
    throw wrongArgument(
      `term of entry ${first.index}`,
      `at least ${before}`,
      'Append every Ready, in order',
      first.term,
    )
}

function storedTerm(outline: Outline, index: LogIndex, fix: string): Term {
  const term = outline.term(index)
  if (typeof term === 'string') throw notStored(outline, index, fix)
  return term
}

function notStored(outline: Outline, index: LogIndex, fix: string): UsageError {
  return new UsageError(
    'ERR_UNAVAILABLE',
    `Expected \`index\` to be a stored one, got ${index} with a log that ends at ${outline.lastIndex}`,
    fix,
    index,
  )
}

/** A snapshot takes the place of an older one only. */
function checkNewer({ snapshot }: Outline, index: LogIndex): void {
  const stored = snapshot?.index ?? 0
  if (index > stored) return
  throw new UsageError(
    'ERR_SNAPSHOT_OUT_OF_DATE',
    `Expected a snapshot beyond index ${stored}, got one at ${index}`,
    'Keep the stored one',
    index,
  )
}
