/** Checks of what is passed to RawNode: a wrong argument is the caller's mistake, and changes nothing. */

import {
  argumentError,
  assertValid,
  describeValue,
  isRaftError,
  UsageError,
  wrongArgument,
} from './errors.ts'
export { argumentError }
import type { ProposedEntry } from './messages.ts'
import type { SnapshotOutcome } from './raft/snapshot.ts'
import type { BootstrapPeer } from './raft/bootstrap.ts'
import { changesOf } from './confchange/changer.ts'
import type { RaftLog } from './log/raft-log.ts'
import type { ConfChange, ConfChangeEntry, ConfChangeV2 } from './types.ts'
import {
  confChangeFlaw,
  contentFlaw,
  isBytes,
  isNodeId,
  isObject,
  isTransferred,
  isWhole,
  wholeFrom,
} from './validity.ts'

/** A getter or a proxy that throws is the caller's mistake too: to look at it has changed nothing. */
export function readArgument<T>(value: unknown, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw unreadable(value, error)
  }
}

function unreadable(value: unknown, error: unknown): Error {
  if (isRaftError(error)) return error
  return argumentError('Expected an argument that can be read', 'Pass plain objects', value, error)
}

/** Is it the id of a node? */
export function checkId(name: string, id: unknown): void {
  if (isNodeId(id)) return
  throw wrongArgument(name, wholeFrom(1), 'Pass the id of a node', id)
}

/** Is it a whole number, of at least `min`? */
export function checkInteger(name: string, value: unknown, min: number): void {
  if (!isWhole(value, min)) throw wrongArgument(name, wholeFrom(min), 'Pass a whole number', value)
}

/** Is it one of the two? What only looks true would be taken for false further on. */
export function checkBoolean(name: string, value: unknown): void {
  if (typeof value === 'boolean') return
  throw wrongArgument(name, 'true or false', 'Pass one of the two', value)
}

/** Is it a Uint8Array? */
export function checkBytes(name: string, bytes: unknown): void {
  // Not by readArgument: a closure for each command is a quarter of what a proposal allocates.
  try {
    if (isBytes(bytes)) return
  } catch (error) {
    throw unreadable(bytes, error)
  }
  if (isTransferred(bytes))
    throw argumentError(
      `Expected \`${name}\` to be a Uint8Array, got a transferred one`,
      'Pass a copy',
      bytes,
    )
  throw wrongArgument(name, 'a Uint8Array', 'Pass new TextEncoder().encode(text)', bytes)
}

/** As `map`, but for holes too, and whatever methods of its own the array may have. */
function mapItems<From, To>(array: readonly From[], to: (item: From, i: number) => To): To[] {
  const items: To[] = []
  for (let i = 0; i < array.length; i++) items.push(to(array[i] as From, i))
  return items
}

/** The commands as entries. An empty batch is refused too, as a proposal without entries. */
export function entriesOfBatch(batch: unknown): readonly ProposedEntry[] {
  return readArgument(batch, () => {
    if (!Array.isArray(batch)) throw wrongArgument('batch', 'an array', 'Pass an array of Uint8Array', batch)
    if (batch.length === 0)
      throw new UsageError(
        'ERR_EMPTY_PROPOSAL',
        'Expected at least one entry, got none',
        'Leave the call out then',
        batch,
      )
    return mapItems(batch, (data, i): ProposedEntry => {
      checkBytes(`batch[${i}]`, data)
      return { type: 'EntryNormal', data: data as Uint8Array }
    })
  })
}

/** Is it one of the two? */
export function checkOutcome(outcome: unknown): asserts outcome is SnapshotOutcome {
  if (outcome === 'finish' || outcome === 'failure') return
  throw wrongArgument('outcome', '"finish" or "failure"', 'Pass one of the two', outcome)
}

/** The first members of a group, as they are now. */
export function copyPeers(given: unknown): readonly BootstrapPeer[] {
  return readArgument(given, () => {
    if (!Array.isArray(given) || given.length === 0)
      throw wrongArgument('peers', 'an array of at least one peer', 'Pass the first members', given)
    const peers = mapItems(given, (peer): BootstrapPeer => {
      const { id, context } = (peer ?? {}) as Partial<BootstrapPeer>
      checkId('peers[].id', id)
      if (context === undefined) return { id: id as number }
      checkBytes('peers[].context', context)
      return { id: id as number, context: new Uint8Array(context) }
    })
    if (new Set(peers.map(({ id }) => id)).size < peers.length)
      throw wrongArgument('peers', 'each once', 'List each node once', given)
    return peers
  })
}

/**
 * The membership change as it is now, whatever its owner does with it later: it is checked once, and applied long after.
 * 0 is no node: only when a change is applied does it stand for a veto.
 */
export function copyConfChange(given: unknown): ConfChange {
  return readArgument(given, () => {
    const filled = withDefaults(given)
    const fix = 'See the type ConfChangeProposal for its parts'
    assertValid(confChangeFlaw(filled), 'a proper membership change', fix, given)
    const change = filled as ConfChange
    for (const { nodeId } of change.version === 1 ? [change] : change.changes) checkId('nodeId', nodeId)
    return frozenCopy(change)
  })
}

/** Fills in what may be left out. What is wrong stays wrong, but a part that does not exist is refused. */
function withDefaults(given: unknown): unknown {
  if (!isObject(given)) return given
  const {
    version,
    type,
    nodeId,
    transition = 'auto',
    changes,
    context = null,
  } = given as Record<string, unknown>
  const filled =
    version === 1 ? { version, type, nodeId, context } : { version, transition, changes, context }
  const unknown = Object.keys(given).find((name) => !Object.hasOwn(filled, name))
  if (unknown !== undefined && (version === 1 || version === 2))
    throw argumentError(
      `Expected a membership change of version ${version} without \`${unknown}\``,
      `Its parts are ${Object.keys(filled).join(', ')}: mind the spelling`,
      given,
    )
  return filled
}

/**
 * The entry of a committed membership change, as it was handed out. An application may have set a nodeId to 0: that step is
 * vetoed. Anything else that differs from the log would make this node a member of another group than the others.
 */
export function readConfChangeEntry(given: unknown, log: RaftLog): ConfChangeEntry {
  return readArgument(given, () => {
    const entry = given as ConfChangeEntry
    const flaw =
      contentFlaw(entry) ?? ((entry.type as string) === 'EntryNormal' ? 'it is an EntryNormal' : null)
    const fix = 'Pass the committed entry'
    assertValid(flaw, 'the entry of a membership change', fix, given)
    const { index, term, type } = entry
    if (!isWhole(index, 1) || index > log.committed)
      throw argumentError(
        `Expected a committed entry, got index ${describeValue(index)} with ${log.committed} committed`,
        fix,
        given,
      )
    const change = entry.change === null ? null : frozenCopy(entry.change)
    const stored = log.slice(index, index + 1, Infinity)
    const known = stored === 'compacted' ? null : stored[0]
    if (
      known !== null &&
      !(known?.term === term && known.type === type && isSameChange(known.change, change))
    )
      throw argumentError(`Expected entry ${index} as the log has it, got another`, fix, given)
    return { type, term, index, change } as ConfChangeEntry
  })
}

function isSameChange(known: ConfChange | null, given: ConfChange | null): boolean {
  if (known === null || given === null) return known === given
  const ours = changesOf(known)
  const theirs = changesOf(given)
  return (
    // That of what was looked at follows from the type of the entry; this is a copy that was made behind it, which a getter
    // may have given something else for.
    known.version === given.version &&
    (known as Partial<ConfChangeV2>).transition === (given as Partial<ConfChangeV2>).transition &&
    ours.length === theirs.length &&
    ours.every(({ type, nodeId }, i) => {
      const other = theirs[i]
      return other?.type === type && (other.nodeId === nodeId || other.nodeId === 0)
    })
  )
}

function frozenCopy(change: ConfChange): ConfChange {
  // Not slice(): of a Buffer that would be a view of the same bytes.
  const context = change.context === null ? null : new Uint8Array(change.context)
  if (change.version === 1)
    return Object.freeze({ version: 1, type: change.type, nodeId: change.nodeId, context })
  const changes = mapItems(change.changes, ({ type, nodeId }) => Object.freeze({ type, nodeId }))
  return Object.freeze({
    version: 2,
    transition: change.transition,
    changes: Object.freeze(changes),
    context,
  })
}
