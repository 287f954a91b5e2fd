/** The requests that live mode sends to a node of examples/apps/kv. */

import type { Faults, Membership } from '../../kv/api.ts'

export class LiveApi {
  readonly #origin: string
  /** Requests to `/faults` run one at a time, so that an older response cannot replace a newer one. */
  #lastFaultRequest: Promise<unknown> = Promise.resolve()

  constructor(host: string) {
    this.#origin = `http://${host}`
  }

  /** Returns the members, or none if the node cannot list them now. */
  async members(): Promise<Membership['members']> {
    const body = await this.#request<Partial<Membership>>('/members').catch(() => null)
    return body?.members ?? []
  }

  /** Writes a key, and returns whether the write has taken effect. */
  async put(key: string, value: string): Promise<'done' | 'lost' | 'unknown'> {
    try {
      const url = `${this.#origin}/kv/${encodeURIComponent(key)}`
      const response = await fetch(url, { method: 'PUT', body: value })
      if (response.ok) return 'done'
      const { applied } = (await response.json()) as { applied?: string }
      return applied === 'no' ? 'lost' : 'unknown'
    } catch {
      return 'unknown'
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

  /** Returns the JSON body, or `null` for 404. Throws on other errors. */
  async #request<Body>(path: string, init?: RequestInit): Promise<Body | null> {
    const response = await fetch(this.#origin + path, init)
    if (response.status === 404) return null
    if (!response.ok) throw new Error(`HTTP status ${response.status}`)
    return (await response.json()) as Body
  }
}
