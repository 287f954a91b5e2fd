/** Reads a live node's store whenever it may have changed. */

import type { Overview } from '../../kv/api.ts'
import type { StoreQuery, StoreView } from '../trace/store.ts'
import { formatBytes, fromBase64 } from '../trace/text.ts'

/**
 * The pause after a read bounds the load on the node. It grows with the time of the read, up to the maximum.
 */
const [minPauseMs, maxPauseMs] = [100, 1000]

/** Runs one read at a time. All changes during a read lead to one further read. */
export class StoreReader {
  readonly #read: () => Promise<boolean>
  #isOutdated = false
  #isReading = false

  /** @param read - Resolves with `false` if it must be retried. */
  constructor(read: () => Promise<boolean>) {
    this.#read = read
  }

  refresh(): void {
    this.#isOutdated = true
    if (!this.#isReading) void this.#run()
  }

  async #run(): Promise<void> {
    this.#isReading = true
    while (this.#isOutdated) {
      this.#isOutdated = false
      const start = performance.now()
      const isDone = await this.#read()
      if (!isDone) this.#isOutdated = true
      const pauseMs = isDone ? Math.min(minPauseMs + 5 * (performance.now() - start), maxPauseMs) : maxPauseMs
      await new Promise((resolve) => setTimeout(resolve, pauseMs))
    }
    this.#isReading = false
  }
}

export function toStoreView({ applied, keys, items, more }: Overview, query: StoreQuery): StoreView {
  const decoded = items.map(({ key, version, length, base64 }) => {
    const bytes = fromBase64(base64)
    const isShortened = bytes.length < length
    return { key, version, value: formatBytes(bytes, isShortened), fullLength: isShortened ? length : null }
  })
  return { query, applied, keys, items: decoded, more }
}
