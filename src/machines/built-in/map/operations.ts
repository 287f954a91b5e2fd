/**
 * The operations that `quorate-raft map` calls. Each runs on one member, and combines the map's commands and
 * queries (api/operation.ts). Values in arguments are encoded only if they are large or contain bytes, and
 * those in scans always are (values.ts). A registered key is tied to a running process's lease, and a change
 * takes it from that process.
 */

import { type Encoded, isSameEncoding } from '../../../common/encoding/encoded.ts'
import type { OperationContext, RetainedEvent } from '../../api/operation.ts'
import type { MapClient } from './client.ts'
import { describeKey, type DescribeContext } from './table.ts'
import type { KeyDescription, MapEvent } from './types.ts'
import { matches, toStored, validateValue } from './values.ts'

type Context = OperationContext<MapClient<unknown>, DescribeContext & { readonly position: string }>

/** An item of `scan`. Its value is `undefined` if only the keys were selected. */
export type ScannedKey = { readonly key: string } & KeyDescription<Encoded | undefined>

export interface KeyChange {
  readonly key: string
  /** Without a value, the key is deleted. */
  readonly value?: unknown
  readonly ttlMs?: number | undefined
  /** Whether the operator has agreed to change the key although it is registered. */
  readonly takesOver?: boolean
}

export interface WriteResult {
  readonly changed: number
  readonly unchanged: number
  /** The keys that the operator has not allowed to be changed. */
  readonly kept: readonly string[]
}

/** An item of `watch`. One without a change only advances the position, from which a watch can resume. */
interface WatchStep {
  readonly position: string
  readonly change?: MapEvent<unknown>
}

type Selection = 'entries' | 'keys' | 'registered-keys'

/** How far back the result of `history` reaches. */
export interface HistoryReach {
  /** Whether the member still retains the first change of the map. */
  readonly isComplete: boolean
  /** The oldest revision of which all changes are retained, or `null` if the map has never changed. */
  readonly oldest: Pick<RetainedEvent, 'timestamp' | 'revision'> | null
  /** The number of selected changes that precede the latest `limit`. */
  readonly omitted: number
}

export interface MapOperations {
  readonly scan: { readonly isChange: false; readonly run: typeof scan }
  readonly watch: { readonly isChange: false; readonly run: typeof watch }
  readonly history: { readonly isChange: false; readonly run: typeof history }
  readonly set: { readonly isChange: true; readonly run: typeof set }
  readonly delete: { readonly isChange: true; readonly run: typeof write }
  readonly import: { readonly isChange: true; readonly run: typeof write }
}

export const mapOperations: MapOperations = {
  scan: { isChange: false, run: scan },
  watch: { isChange: false, run: watch },
  history: { isChange: false, run: history },
  set: { isChange: true, run: set },
  delete: { isChange: true, run: write },
  import: { isChange: true, run: write },
}

/** These limits bound the time for which one page blocks the event loop. */
const maxPageItems = 1000
const maxPageBytes = 2 ** 18
const positionIntervalMs = 1000

/**
 * Returns a fixed view of the latest state. The `list` before the capture makes the view linearizable, and
 * fails if this member must not serve reads. The range is empty, because a query that meets an expired key
 * waits for a command, and an export must work while commands fail.
 */
async function captureLatest({ call, capture }: Context): Promise<ReturnType<Context['capture']>> {
  await call('list', { before: '' })
  return capture()
}

function* toPages<Item>(items: Iterable<Item>, sizeOf: (item: Item) => number): Generator<Item[]> {
  let page: Item[] = []
  let bytes = 0
  for (const item of items) {
    page.push(item)
    bytes += sizeOf(item)
    if (page.length < maxPageItems && bytes < maxPageBytes) continue
    yield page
    page = []
    bytes = 0
  }
  if (page.length > 0) yield page
}

async function* scan(context: Context, prefix: string, selection: Selection): AsyncGenerator<ScannedKey[]> {
  yield* scanState(await captureLatest(context), prefix, selection)
}

/** Yields the keys of a state in pages. The state may also be that of a backup. */
export function scanState(
  captured: DescribeContext,
  prefix: string,
  selection: Selection,
): Generator<ScannedKey[]> {
  const { values, owners } = captured.state
  function* entries(): Generator<ScannedKey> {
    for (const key of (selection === 'registered-keys' ? owners : values).keys({ prefix })) {
      const entry = describeKey(captured, key)
      if (entry !== undefined)
        yield { key, ...entry, value: selection === 'entries' ? entry.value : undefined }
    }
  }
  return toPages(entries(), ({ key, value }) => key.length + (value?.length ?? 0))
}

/**
 * Yields a {@link HistoryReach}, and then the selected changes in pages, oldest first. The changes keep their
 * stored form, so that the member decodes no value.
 * @param limit - selects only this many of the latest changes
 */
async function* history(
  context: Context,
  keyOrPrefix: string,
  selects: 'key' | 'prefix',
  limit: number | undefined,
): AsyncGenerator<HistoryReach | RetainedEvent[]> {
  await captureLatest(context)
  const { first: firstSequenceNumber, firstCompleteRevision } = context.history
  const events = context.history.retained()
  const selected: RetainedEvent[] = []
  for (const [i, event] of events.entries()) {
    if (selects === 'key' ? event.key === keyOrPrefix : event.key.startsWith(keyOrPrefix))
      selected.push(event)
    if (i % maxPageItems === 0) await context.pause()
  }
  // The oldest revisions may have lost some events. If even the latest has, `oldest` names the next revision.
  const start = events.find(({ revision }) => revision >= firstCompleteRevision) ?? events.at(-1)
  const oldest =
    start === undefined
      ? null
      : { timestamp: start.timestamp, revision: Math.max(start.revision, firstCompleteRevision) }
  const omitted = Math.max(0, selected.length - (limit ?? Infinity))
  yield { isComplete: firstSequenceNumber === 1, oldest, omitted }
  yield* toPages(selected.slice(omitted), ({ key, data, row = '' }) => key.length + data.length + row.length)
}

/**
 * Yields the selected changes. Also yields the position at intervals, so that the watch of a key that rarely
 * changes can continue on another member.
 */
async function* watch(
  context: Context,
  keyOrPrefix: string,
  selects: 'key' | 'prefix',
  after: string | undefined,
): AsyncGenerator<WatchStep> {
  const { client, clock, signal } = context
  let position = after ?? (await captureLatest(context)).position
  for (;;) {
    yield { position }
    const stream = client.watch({ [selects]: keyOrPrefix, after: position, signal, failIfStale: true })
    // A stream advances past other keys without yielding, so a timer ends it, and the next one starts from
    // its position. The compiler does not see the timer's assignment, hence the cast.
    let isInterrupted = false as boolean
    const cancel = clock.setTimer(positionIntervalMs, () => {
      isInterrupted = true
      void stream.return?.()
    })
    try {
      for await (const change of stream) yield { position: change.position, change }
    } finally {
      cancel()
    }
    if (!isInterrupted) return
    position = stream.position as string
  }
}

/**
 * Yields whether the key was set: false if it has another revision, or is registered without `takesOver`.
 * @param expectedRevision - 0 requires the key to be missing
 */
async function* set(
  context: Context,
  changes: readonly [KeyChange],
  expectedRevision: number | undefined,
): AsyncGenerator<boolean> {
  const condition = { expectedRevision: expectedRevision === 0 ? undefined : expectedRevision }
  yield await commit(context, changes, expectedRevision === undefined ? {} : condition)
}

/**
 * Makes the changes that are needed and allowed, in one command.
 * @param mayReplace - whether a key that exists with another value is changed
 */
async function* write(
  context: Context,
  changes: readonly KeyChange[],
  mayReplace: boolean,
): AsyncGenerator<WriteResult> {
  // An explicit `undefined` requires each key to be missing. If `commit` fails because a key was created or
  // registered after the capture, the loop captures again.
  const condition = mayReplace ? {} : { expectedRevision: undefined }
  for (;;) {
    const captured = await captureLatest(context)
    const needed: KeyChange[] = []
    const kept: string[] = []
    for (const change of changes) {
      // Even a small batch must yield to the event loop, because the stored values may be large.
      await context.pause()
      const action = chooseAction(change, describeKey(captured, change.key), mayReplace)
      if (action === 'write') needed.push(change)
      else if (action === 'keep') kept.push(change.key)
    }
    if (needed.length > 0 && !(await commit(context, needed, condition))) continue
    yield { changed: needed.length, unchanged: changes.length - needed.length - kept.length, kept }
    return
  }
}

/**
 * Decides one change of an import or a deletion: `write` makes it, `keep` means that it is not allowed, and
 * `none` that it is not needed. `map import --dry-run` also calls this, with the result of a scan.
 */
export function chooseAction(
  { value, ttlMs, takesOver = false }: KeyChange,
  current: KeyDescription<Encoded> | undefined,
  mayReplace: boolean,
): 'write' | 'keep' | 'none' {
  if (current === undefined) return value === undefined ? 'none' : 'write'
  const isValid = validateValue(value) === null
  if (!mayReplace) return isValid && matches(current.value, value) ? 'none' : 'keep'
  if (current.isRegistered) return takesOver ? 'write' : 'keep'
  // A replacement also restores what `matches` ignores: the order of properties, and the type of bytes.
  const isSame = isValid && isSameEncoding(current.value, toStored(value))
  return isSame && ttlMs === undefined && current.expiresInMs === null ? 'none' : 'write'
}

/**
 * Returns whether the changes were made. The command itself checks for registered keys. A condition on each
 * key's revision would detect them too, but would never hold for a key that is written constantly.
 */
async function commit({ call }: Context, changes: readonly KeyChange[], condition: object): Promise<boolean> {
  const updates = changes.map((change) => ({ ...toUpdate(change), ...condition }))
  const takesOver = changes.map((change) => change.takesOver === true)
  return (await call('updateUnlessRegistered', updates, takesOver)) as boolean
}

function toUpdate({ key, value, ttlMs }: KeyChange): object {
  if (value === undefined) return { key, delete: true }
  return ttlMs === undefined ? { key, value } : { key, value, ttlMs }
}
