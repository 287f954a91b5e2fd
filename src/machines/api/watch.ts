/** The options and items of `watch`, which streams the events that a machine's commands emit. */

/** Options of `watch`. */
export interface WatchOptions {
  /**
   * The position of an event or a query, from any member.
   * @defaultValue the time of the call, even if the stream is iterated later. The stream includes every
   * change that any process begins later. Because clocks differ, it may begin with changes from the two
   * seconds before the call
   */
  readonly after?: string | undefined
  /** Selects the events with this key. An explicit `undefined` is an error. */
  readonly key?: string
  /** Selects the events whose keys start with this string. An explicit `undefined` is an error. */
  readonly prefix?: string
  /** Ends the stream. */
  readonly signal?: AbortSignal | undefined
  /**
   * Makes the stream throw a `RefusedError` with the reason `stale` instead of waiting, while the member is
   * cut off from the quorum, is stalled or is lagging. The member notices such a condition after five
   * election timeouts, so an election causes no error. A client throws after five seconds without a member
   * that serves it, which an election can exceed if `electionTimeoutMs` is raised.
   *
   * If the member is already cut off when the stream starts, a map's `follow`, which first reads the map,
   * throws with the reason `timeout` instead. So does `watch` with a position that the member has not
   * reached.
   * @defaultValue false
   */
  readonly failIfStale?: boolean | undefined
}

/** The stream that `watch` returns. */
export interface WatchStream<Item> extends AsyncIterableIterator<Item> {
  /**
   * Pass this as `after` to resume with the first event that the stream has not yielded. Unlike the position
   * of the last item, it also advances over the events that the stream does not select: at once on a member,
   * and twice a second on a client. It keeps its value when the stream ends. Without `after`, it is
   * `undefined` until the stream has determined its start.
   */
  readonly position: string | undefined
}

/**
 * An item of the stream that `watch` returns.
 * @experimental
 */
export interface Watched<Event> {
  /** A copy of the emitted event. */
  readonly event: Event
  /** An opaque string. Pass it as `after` to resume with the next event. */
  readonly position: string
  /** The revision of the command that emitted the event. Timers that fire together may share a revision. */
  readonly revision: number
  /** Whether this is the last event with this `revision` that the stream selects. */
  readonly isLast: boolean
  /**
   * The version of `event`. An event is emitted with the version of the latest completed migration, or 1.
   * Each later migration whose `events` convert the event raises that version. The version is at least the
   * `minVersion` of the watcher's definition.
   */
  readonly version: number
}

/**
 * The limit of a machine's history. The latest event is always retained. Members may have different limits.
 */
export interface HistoryOptions {
  /**
   * The approximate maximum memory of the events: 200 bytes for each event, and one byte per character of the
   * event and of its key, or two if that text is short and has a character outside Latin-1.
   * @defaultValue 16 MiB, which holds about 50,000 small events
   */
  readonly maxBytes?: number | undefined
}

/**
 * A hidden option of `watch`, for the built-in machines. A watcher normally starts with a barrier, which
 * waits until the member has caught up with the leader. This option skips the barrier, so that a client's
 * next command need not wait for the watcher.
 * - Without `after`, the watcher then starts from the applied state of the member, which may be old. That is
 *   correct only if no earlier event can have one of the watched keys.
 * - With `after`, this process must have read that position itself.
 */
export const withoutBarrier: unique symbol = /* @__PURE__ */ Symbol.for('quorate:withoutBarrier')
