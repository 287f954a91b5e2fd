/** The requests that live mode sends to a node of examples/apps/kv. */

import { type Faults, type KeyPage, maxKeyBytes, type Overview } from '../../kv/api.ts'
import type { StoreQuery } from '../trace/store.ts'
import { fromBase64 } from '../trace/text.ts'
import { isOverview } from './validate-line.ts'

const probeTimeoutMs = 2000
const readTimeoutMs = 5000
/** A process that hangs never responds, so the page has a timeout of its own. */
const writeTimeoutMs = 10_000
/** The node's timeout is shorter, because its response tells more, such as that the write was not applied. */
const nodeTimeoutMs = 9000

export interface VersionedValue {
  readonly bytes: Uint8Array
  readonly version: number
}

/** The version that a key must have for a write to take effect, or `null` if the key must not exist. */
export type ExpectedVersion = number | null

type WriteOutcome =
  | { readonly status: 'done' }
  | { readonly status: 'lost' | 'unknown'; readonly reason: string; readonly isConflict?: true }

/** Returns why a key cannot be sent, or `null`. In these cases the node's response would not tell. */
export function findKeyProblem(key: string, isDeletion: boolean): string | null {
  // A browser resolves these path segments, even if they are percent-encoded.
  if (key === '.' || key === '..')
    return `a browser cannot send the key "${key}"; ${isDeletion ? 'delete it with kv del' : 'write it with kv put'}`
  if (/\p{Surrogate}/u.test(key)) return 'the key is not valid Unicode'
  // The response to a very long URL has no CORS headers, so the page could not read it.
  const { length } = new TextEncoder().encode(key)
  return length > maxKeyBytes ? `the key has ${length} bytes, and the limit is ${maxKeyBytes}` : null
}

export class LiveApi {
  readonly #origin: string
  /** Requests to `/faults` run one at a time, so that an older response cannot replace a newer one. */
  #lastFaultRequest: Promise<unknown> = Promise.resolve()

  constructor(host: string) {
    this.#origin = `http://${host}`
  }

  /** Returns whether the node's process responds in time, with any status. */
  responds(): Promise<boolean> {
    return fetch(`${this.#origin}/health`, { signal: AbortSignal.timeout(probeTimeoutMs) }).then(
      () => true,
      () => false,
    )
  }

  /** Returns a page of the node's store and the members that it knows, or `null` if it cannot tell now. */
  async overview(query: StoreQuery): Promise<Overview | null> {
    const path = `/overview?${new URLSearchParams({ ...query }).toString()}`
    const body = await this.#request(path, { signal: AbortSignal.timeout(readTimeoutMs) }).catch(() => null)
    return isOverview(body) ? body : null
  }

  /** Returns the node's own copy of a value, or `null` if it lacks the key. Throws if it cannot tell now. */
  async read(key: string): Promise<VersionedValue | null> {
    const item = await this.#firstItem({ prefix: key })
    return item?.key === key ? { bytes: fromBase64(item.base64 ?? ''), version: item.version } : null
  }

  /**
   * Returns whether the node has one of `keys`, of which each is a prefix of the next. Throws if it cannot
   * tell now.
   */
  async hasAny(keys: readonly string[]): Promise<boolean> {
    for (const key of keys) {
      const item = await this.#firstItem({ prefix: key, keysOnly: '1' })
      if (item === undefined) return false
      if (item.key === key) return true
    }
    return false
  }

  /**
   * Writes a key, or deletes it if `value` is `null`. Returns the outcome, with the reason for a failure.
   * @param version - If set, the write is rejected unless the key still has this version.
   */
  async write(key: string, value: string | null, version?: ExpectedVersion): Promise<WriteOutcome> {
    try {
      const url = `${this.#origin}/kv/${encodeURIComponent(key)}?timeout=${nodeTimeoutMs}`
      const headers = version === null ? { 'if-none-match': '*' } : { 'if-match': `"${version}"` }
      const response = await fetch(url, {
        method: value === null ? 'DELETE' : 'PUT',
        body: value,
        signal: AbortSignal.timeout(writeTimeoutMs),
        ...(version !== undefined && { headers }),
      })
      if (response.ok) return { status: 'done' }
      if (response.status === 412)
        return {
          status: 'lost',
          reason: 'This key has been changed or deleted since you opened it',
          isConflict: true,
        }
      const { error, applied } = (await response.json()) as { error: string; applied?: string }
      // The library's message for this case names calls that the user has not made.
      if (applied === 'unknown') return { status: 'unknown', reason: 'The cluster has not confirmed it' }
      return { status: response.status < 500 || applied === 'no' ? 'lost' : 'unknown', reason: error }
    } catch {
      return { status: 'unknown', reason: 'The node did not respond' }
    }
  }

  /** Applies `changes`, if any, and returns the node's faults, or `null` if it runs without `--faults`. */
  faults(changes?: Partial<Faults>): Promise<Faults | null> {
    const init = changes && {
      method: 'PATCH',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(changes),
    }
    const result = this.#lastFaultRequest.then(() => this.#request<Faults>('/faults', init))
    this.#lastFaultRequest = result.catch(() => {})
    return result
  }

  /** Unlike a path, a query can hold every key. A key is the first of those that have it as their prefix. */
  async #firstItem(range: { prefix: string; keysOnly?: '1' }): Promise<KeyPage['items'][number] | undefined> {
    const query = new URLSearchParams({ ...range, limit: '1', consistency: 'local' })
    const signal = AbortSignal.timeout(readTimeoutMs)
    return (await this.#request<KeyPage>(`/kv?${query.toString()}`, { signal }))?.items[0]
  }

  /** Returns the JSON body, or `null` for 404. Throws on other errors. */
  async #request<Body>(path: string, init?: RequestInit): Promise<Body | null> {
    const response = await fetch(this.#origin + path, init)
    if (response.status === 404) return null
    if (!response.ok) throw new Error(`HTTP status ${response.status}`)
    return (await response.json()) as Body
  }
}
