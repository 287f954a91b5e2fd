/** Implements `Election.observe`: reads the present leader of an election, and then watches the changes. */

import type { ClientContext } from '../../api/client.ts'
import { restartingStream } from '../shared/restarting-stream.ts'
import { abortSignal, boolean, checkOptions } from '../shared/schemas.ts'
import { retry } from '../shared/waiting.ts'
import { type Leader, type LeaderChange, leaderKey, type LockMachine } from './table.ts'

/** Options of {@link Election.observe}. */
export interface ObserveOptions {
  /** Ends the stream. */
  readonly signal?: AbortSignal | undefined
  /**
   * See `WatchOptions.failIfStale`. With this option, the stream also throws if a read of the leader fails.
   */
  readonly failIfStale?: boolean | undefined
}

export function observe(
  machine: LockMachine,
  context: ClientContext,
  election: { readonly name: string; readonly signal: AbortSignal | undefined },
  options: ObserveOptions = {},
): AsyncIterableIterator<Leader | null> {
  checkOptions(options, { signal: abortSignal, failIfStale: boolean })
  const { name } = election
  const { failIfStale = false } = options
  /** The fencing token of the leader last reported: `null` for none, `undefined` before the first item. */
  let reportedToken: number | null | undefined

  async function* readLeaders(signal: AbortSignal): AsyncGenerator<Leader | null, void> {
    const read = (): ReturnType<LockMachine['leader']> => machine.with({ signal }).leader(name)
    const reading = failIfStale ? read() : retry(context, 'observe()', signal, read)
    const { leader, position: after } = await reading
    yield* reportIfChanged(leader)
    for await (const { event } of machine.watch({ after, key: leaderKey(name), signal, failIfStale }))
      yield* reportIfChanged((event as LeaderChange).leader)
  }

  /** If the watch cannot resume, `readLeaders` restarts, and may read the leader that it has reported. */
  function* reportIfChanged(leader: Leader | null): Generator<Leader | null, void> {
    const token = leader?.token ?? null
    if (token === reportedToken) return
    reportedToken = token
    yield leader
  }

  const signals = [election.signal, options.signal]
  return restartingStream(machine, context, { signals, failIfStale }, readLeaders)
}
