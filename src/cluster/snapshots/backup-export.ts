/**
 * Streams a backup for `RaftNode.backup`. The state is first written to the snapshot store as a copy
 * (`snapshotter.ts`), and the backup is read from that copy, so a slow reader does not delay the node. The
 * copy is deleted however the stream ends.
 */

import { onAbort } from '../../common/async.ts'
import { RefusedError } from '../../common/errors.ts'
import { type Cancellation, refusalError, type RequestContext } from '../../common/waiters.ts'
import type { Identity } from '../peers/identity/identity.ts'
import type { Config } from '../runtime/config.ts'
import type { Applier } from '../state/applier.ts'
import { encodeBackup } from './backup-format.ts'
import type { Capture, SendingParts } from './outgoing-snapshots.ts'
import type { Snapshotter } from './snapshotter.ts'

type Options = Config<'id' | 'clock' | 'limits'>

interface Parts extends Pick<SendingParts, 'lifecycle' | 'tasks' | 'core' | 'peers'> {
  readonly applier: Applier
  readonly identity: Pick<Identity, 'clusterId' | 'cluster'>
  readonly snapshotter: Snapshotter
  readonly capture: Capture
}

const incomplete = (cancellation: Cancellation): Error =>
  refusalError('The snapshot is not complete', cancellation)

/** Takes a copy once the known commit index is applied, and yields the chunks of the backup. */
export async function* exportBackup(
  options: Options,
  parts: Parts,
  context: RequestContext,
): AsyncGenerator<Uint8Array> {
  const { tasks, core, applier, identity, snapshotter, capture } = parts
  // After a restart, the node has the state of its last snapshot until it has replayed its log.
  const commit = Math.max(1, core.status().commit)
  const isPossible = (): boolean => {
    assertHasOrExpectsState(options, parts)
    return capture.canTake() && applier.index >= commit
  }
  while (!isPossible()) await tasks.waitAsRequest(isPossible, context, incomplete)

  const { requiredVersion: version, formatLevel } = applier
  const copy = capture.exclusively(async () => ({
    ...(await snapshotter.takeCopy()),
    bytes: snapshotter.lastSize,
  }))

  // Deletes the copy in the background, as soon as it has been stored. Only the first call has an effect.
  let isDiscarded = false
  const discardCopy = (): void => {
    if (isDiscarded) return
    isDiscarded = true
    const discarded = copy.then(
      ({ data }) => snapshotter.discard(data),
      // A copy that has failed has no data to delete.
      () => {},
    )
    void tasks.spawn(discarded)
  }

  // Closes the stream if it has been opened, and then deletes the copy.
  let chunks: AsyncGenerator<Uint8Array> | null = null
  const cleanUp = (): void => {
    if (chunks === null) discardCopy()
    else void chunks.return(undefined).then(discardCopy, discardCopy)
  }
  // A reader that has aborted may never resume this generator, so `finally` alone would leave the copy on
  // disk.
  const ignoreAbort = onAbort(context.signal, cleanUp)

  try {
    const { index, term, bytes, data } = await tasks.raceAsRequest(copy, context, incomplete)
    const source = { clusterId: identity.clusterId, origin: identity.cluster?.origin }
    const info = { ...source, index, term, version, formatLevel, bytes, createdAt: options.clock.wallTime() }
    chunks = encodeBackup(info, snapshotter.store.read(data), options.limits.backupFrameBytes)
    // A stop or an abort ends the stream, even while the store is reading. The timeout ends once the copy has
    // been taken, and does not cover the reading.
    const reading = tasks.context(Infinity, context.signal)
    for (;;) {
      const next = await tasks.raceAsRequest(chunks.next(), reading, incomplete)
      if (next.done === true) return
      yield next.value
    }
  } finally {
    ignoreAbort()
    cleanUp()
  }
}

/**
 * Refuses a backup on a node that has no state and has been removed or shut out. The backup would wait for a
 * leader forever.
 */
function assertHasOrExpectsState({ id }: Options, { lifecycle, core, applier, peers }: Parts): void {
  const hasNoState = applier.index === 0 && core.status().commit === 0 && !applier.isBusy
  if (hasNoState && lifecycle.isRunning && !lifecycle.isServing) {
    throw new RefusedError(
      lifecycle.isRemoved ? 'removed' : 'shut-out',
      `Cannot take a backup: node ${peers.nameOf(id)} has no committed state, and will receive none`,
    )
  }
}
