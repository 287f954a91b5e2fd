/** The options of a feed of events: what each bounds, and what is usual. */

import { assertInteger, withDefaults } from '../core/check-option.ts'
import type { AsyncStorage } from '../storage/storage.ts'

/** What is read of a log: every storage has it. */
export type FeedLogReader = Pick<AsyncStorage, 'firstIndex' | 'lastIndex' | 'term' | 'entries'>

/** How much a feed keeps, for whom, and how long. */
export interface FeedOptions {
  /**
   * Events that are kept for readers that are late or come back. >= 0.
   * @defaultValue 8,192
   */
  readonly keepEvents?: number | undefined
  /**
   * And at most so many characters of them. >= 0.
   * @defaultValue 4 Mi
   */
  readonly keepChars?: number | undefined
  /**
   * Characters that may wait to be written to one reader, roughly, until it has to wait itself. >= 1.
   * @defaultValue 256 Ki
   */
  readonly maxWaitingChars?: number | undefined
  /**
   * How many bytes of a payload are shown. >= 0.
   * @defaultValue 256
   */
  readonly maxBytes?: number | undefined
  /**
   * How many entries of a message, an append or the log are shown. >= 0.
   * @defaultValue 64
   */
  readonly maxEntries?: number | undefined
  /**
   * Milliseconds that events are still kept for when the last reader has gone, so that it can come back. >= 0.
   * @defaultValue 60,000
   */
  readonly lingerMs?: number | undefined
  /** The node's storage: with it the state tells the end of the log. */
  readonly log?: FeedLogReader | undefined
  /**
   * Names this run of the node: never the same for two.
   * @defaultValue a random one
   */
  readonly life?: string | undefined
  /** Milliseconds of the clock that the node's events are timed by. As the option of RaftNode. */
  readonly now?: (() => number) | undefined
  /** Milliseconds since 1970, for tests. */
  readonly time?: (() => number) | undefined
}

/** The same with every default filled in. */
export interface ResolvedFeedOptions {
  readonly keepEvents: number
  readonly keepChars: number
  readonly maxWaitingChars: number
  readonly maxBytes: number
  readonly maxEntries: number
  readonly lingerMs: number
  readonly log: FeedLogReader | null
  readonly life: string
  readonly now: () => number
  readonly time: () => number
}

const defaults = () => ({
  keepEvents: 8192,
  keepChars: 4 * 2 ** 20,
  maxWaitingChars: 256 * 2 ** 10,
  maxBytes: 256,
  maxEntries: 64,
  lingerMs: 60_000,
  log: null,
  life: null,
  now: () => performance.now(),
  time: () => Date.now(),
})

/** Fills in defaults and checks each option. Throws OptionsError. */
export function resolveFeedOptions(given: FeedOptions): ResolvedFeedOptions {
  const { life, ...options } = withDefaults(given, defaults)
  for (const name of ['keepEvents', 'keepChars', 'maxBytes', 'maxEntries', 'lingerMs'] as const)
    assertInteger(name, options[name], 0)
  assertInteger('maxWaitingChars', options.maxWaitingChars, 1)
  return { ...options, life: life ?? randomName() }
}

function randomName(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(12))
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
}
