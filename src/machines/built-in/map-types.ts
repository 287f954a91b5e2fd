/** What a map returns to its readers. */

/** The result of a map's `list`. */
export interface MapPage<Value> {
  /** In the order of their keys. */
  readonly entries: [key: string, value: Value][]
  /**
   * Whether the range has further entries. To read them, pass the last key as `after`, or as `before` with
   * `reverse`.
   */
  readonly more: boolean
  /** The position from which to watch the entries. */
  readonly position: string
}

/** An event of a map. Watchers select it by its `key`. */
export type MapChange<Value> =
  | { readonly type: 'set'; readonly key: string; readonly value: Value }
  | { readonly type: 'delete' | 'expire'; readonly key: string; readonly value?: undefined }
