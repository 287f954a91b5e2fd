/** The arguments, results and events of a map. */

/** Options of a write to a map. */
export interface SetOptions {
  /**
   * Deletes the key after this many milliseconds. By default, a key does not expire. A later write replaces
   * or removes the time to live. The time also passes while the cluster is down, and the age of a restored
   * backup counts too. The key therefore expires early if the clocks jump ahead while the cluster is down.
   *
   * @remarks
   * Each crash or change of the leader can delay the deletion by up to five seconds, plus the time without a
   * leader. To keep that bound, the log gets an entry at least every five seconds while such a key exists.
   *
   * The members measure an outage with their wall clocks. Setting the clocks of a running cluster expires no
   * key, and neither does correcting clocks that had jumped back. After the clocks have jumped back, outages
   * of up to twice that jump do not count toward the time to live, even days later. The members discount the
   * jump once because they cannot tell an outage from a correction of the clocks. They discount it again
   * because the jump may have hidden an earlier outage, which must not count for keys that were set after it.
   *
   * A key that a linearizable or `lease` read has reported as missing stays missing. If such a read meets a
   * key that should have been deleted over a second ago, the read waits for the leader to commit a command.
   * While commands fail, the read is refused with `migrating`, not because of a migration, but because every
   * release retries that reason. A `local` read never waits, and decides by its member's clock whether to
   * omit the key, so the key can reappear after a change of leader. That also holds for `follow`, which
   * streams the map's contents, when it reads any page after its first.
   *
   * With correct clocks and a steady leader, a linearizable or `lease` read returns no key that had expired
   * over two seconds before the read began, however slow commits are.
   */
  readonly ttlMs?: number | undefined
}

/**
 * One key of a map's `update`, in one of three forms. Each form may have `expected` and
 * `expectedRevision`.
 *
 * - `{ key, value, ttlMs? }` sets the key. `value` must not be `undefined`.
 * - `{ key, delete: true }` deletes the key.
 * - `{ key, expected }` or `{ key, expectedRevision }` only compares the key.
 */
export type MapUpdate<Value> = {
  readonly key: string
  /**
   * The value that the key must have. `undefined` requires the key to be missing. Without this property, any
   * value will do.
   */
  readonly expected?: Value | undefined
  /**
   * The revision that the key must have, from `getEntry` or from an event. `undefined` requires the key to be
   * missing. Without this property, any revision will do.
   */
  readonly expectedRevision?: number | undefined
} & (
  | (SetOptions & { readonly value: Value; readonly delete?: undefined })
  | { readonly delete: true; readonly value?: never; readonly ttlMs?: undefined }
  | { readonly expected: unknown; readonly value?: never; readonly ttlMs?: undefined }
  | { readonly expectedRevision: unknown; readonly value?: never; readonly ttlMs?: undefined }
)

/** The result of a map's `getEntry`. */
export interface MapEntry<Value> {
  readonly value: Value
  /** The revision of the key's last write, which is higher for each later write. */
  readonly revision: number
}

/** The result of a map's `describe`. */
export interface KeyDescription<Value> extends MapEntry<Value> {
  /**
   * The remaining time to live in milliseconds, or `null` if the key has none. A registered key has none. The
   * value is 0 if the key is about to be removed.
   */
  readonly expiresInMs: number | null
  /** Whether a process holds the key with `register`. */
  readonly isRegistered: boolean
}

/** Selects the keys of a map's `list`. Keys are ordered by their UTF-16 code units, as with `<`. */
export interface MapRange {
  /**
   * Selects the keys that start with this string. To select all keys, omit it. An explicit `undefined` is an
   * error, so that a failed lookup cannot select the keys of all tenants.
   */
  readonly prefix?: string
  /** Selects the keys that are greater than this key. */
  readonly after?: string | undefined
  /** Selects the keys that are less than this key. */
  readonly before?: string | undefined
  /** Starts with the greatest key. */
  readonly reverse?: boolean | undefined
  /**
   * The maximum number of entries. Without it, a range that exceeds one page is rejected, so that a part
   * cannot be mistaken for the whole.
   */
  readonly limit?: number | undefined
}

/** The result of a map's `list`. */
export interface MapPage<Value> {
  /** The entries, in the order of their keys. */
  readonly entries: [key: string, value: Value][]
  /**
   * Whether the range has further entries. To read them, pass the last key as `after`, or as `before` with
   * `reverse`.
   */
  readonly more: boolean
  /**
   * The position from which to watch the entries. After several pages, use that of the first. A page omits a
   * key whose time to live has ended, so `watch` can deliver the `expire` of a key that the page did not
   * have. `follow` skips such an event.
   */
  readonly position: string
}

/** An item of the stream that a map's `watch` returns. */
export interface MapEvent<Value> {
  readonly event: MapChange<Value>
  /** An opaque string. Pass it as `after` to resume with the next event. */
  readonly position: string
  /**
   * The revision of the command that made the change. The changes of an `update` share a revision, and so
   * may keys that expire together.
   */
  readonly revision: number
  /**
   * Whether this is the last change with this `revision` that the stream selects. To apply the changes of an
   * `update` atomically, collect items until it is `true`.
   */
  readonly isLast: boolean
}

/**
 * An event of a map. Watchers select an event by its `key`. A minor version may add fields, but no other
 * `type`, because the `follow` of an earlier client would delete the key from its copy. A new kind of change
 * is therefore a `set`, `delete` or `expire` with a further field.
 */
export type MapChange<Value> =
  | { readonly type: 'set'; readonly key: string; readonly value: Value }
  | { readonly type: 'delete' | 'expire'; readonly key: string; readonly value?: undefined }
