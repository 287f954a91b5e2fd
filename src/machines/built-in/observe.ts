/** Streams the leaders of an election, by reading the present leader and then watching the changes. */

import type { ClientContext, MachineCallOptions } from '../api/client.ts'
import type { Watched, WatchOptions } from '../api/watch.ts'
import { type Leader, type LeaderChange, leaderKey, type LockEvent } from './lock-table.ts'
import { restartingStream } from './restarting-stream.ts'
import { abortSignal, boolean, checkOptions } from './schemas.ts'
import { retry } from './waiting.ts'

/** Options of {@link Election.observe}. */
export interface ObserveOptions {
  /** Ends the stream. */
  readonly signal?: AbortSignal | undefined
  /**
   * See `WatchOptions.failIfStale`. With this option, the stream also throws if a read of the leader fails.
   */
  readonly failIfStale?: boolean | undefined
}

interface Source {
  with(options: MachineCallOptions): {
    leader(name: string): Promise<{ readonly leader: Leader | null; readonly position: string }>
  }
  watch(options?: WatchOptions): AsyncIterableIterator<Watched<LockEvent>>
}

export function observe(
  table: Source,
  context: ClientContext,
  election: { readonly name: string; readonly signal: AbortSignal | undefined },
  options: ObserveOptions = {},
): AsyncIterableIterator<Leader | null> {
  checkOptions(options, { signal: abortSignal, failIfStale: boolean })
  const { name } = election
  const { failIfStale = false } = options
  /** The token of the latest item, or `null` if that item was `null`. */
  let known: number | null | undefined

  async function* readLeaders(signal: AbortSignal): AsyncGenerator<Leader | null, void> {
    const read = (): ReturnType<ReturnType<Source['with']>['leader']> => table.with({ signal }).leader(name)
    const { leader, position: after } = await (failIfStale
      ? read()
      : retry(context, 'observe()', signal, read))
    yield* ifChanged(leader)
    for await (const { event } of table.watch({ after, key: leaderKey(name), signal, failIfStale }))
      yield* ifChanged((event as LeaderChange).leader)
  }

  /** A stream that has restarted may read the leader that it has already reported. */
  function* ifChanged(leader: Leader | null): Generator<Leader | null, void> {
    const token = leader?.token ?? null
    if (token === known) return
    known = token
    yield leader
  }

  const signals = [election.signal, options.signal]
  return restartingStream(table, context, { signals, failIfStale }, readLeaders)
}
