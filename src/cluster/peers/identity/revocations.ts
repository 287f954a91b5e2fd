/**
 * Collects the certificate names that an operator has revoked, and passes them to the transport, which
 * refuses their connections. The names are replicated with the membership, and a revocation is permanent.
 */

import { isMember } from '../../../core/conf-state.ts'
import type { Config } from '../../runtime/config.ts'
import type { Lifecycle } from '../../runtime/lifecycle.ts'
import type { Applier } from '../../state/applier.ts'
import { revokedBy } from '../../state/membership.ts'

type Options = Config<'id' | 'storage' | 'transport' | 'limits'>

interface Parts {
  readonly lifecycle: Pick<Lifecycle, 'onCoreNeeded'>
  readonly applier: Pick<Applier, 'index' | 'membership'>
}

export class Revocations {
  readonly #options: Options
  readonly #parts: Parts
  #names: readonly string[] = []
  #areKnown = false

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    parts.lifecycle.onCoreNeeded(() => this.#load())
  }

  /**
   * Whether the list has at least the names that were revoked before this node was added, so that `has` can
   * be trusted. Having a membership is not enough, because the first snapshot of a new member may be as old
   * as the cluster.
   */
  get areKnown(): boolean {
    return this.#areKnown
  }

  has(name: string | undefined): boolean {
    // A restored membership becomes readable shortly before its revoked names are passed to `add`.
    return (
      name !== undefined && (this.#names.includes(name) || this.#parts.applier.membership.revoked.has(name))
    )
  }

  /** Enforces the revocations in a membership that has been applied or restored. */
  add(names: Iterable<string>): void {
    const { id } = this.#options
    const { confState, removed, evicted } = this.#parts.applier.membership
    // A membership that mentions this node is at least as recent as the node's addition.
    this.#areKnown ||= isMember(confState, id) || removed.has(id) || evicted.has(id)
    const all = [...new Set([...this.#names, ...names])]
    if (all.length === this.#names.length) return
    this.#names = all
    this.#options.transport.setRevoked?.(all)
  }

  /**
   * Loads the names at the start.
   *
   * A node restarts from its snapshot, and listens before it has applied the later entries again. A name that
   * one of those entries revokes could connect until then, so the entries are read ahead. The stored commit
   * index covers each change that was applied.
   */
  #load(): void {
    const { id, storage } = this.#options
    const { index, membership } = this.#parts.applier
    this.add(membership.revoked)
    const end = (storage.hardState()?.commit ?? 0) + 1
    for (let next = index + 1; next < end;) {
      const page = storage.entries(next, end, this.#options.limits.maxCommittedBytesPerReady)
      // A string is the reason why the entries are not available.
      if (typeof page === 'string') return
      for (const entry of page) {
        if (entry.type === 'EntryNormal') continue
        this.add(revokedBy(entry))
        // A change that mentions this node is at least as recent as the node's addition.
        const changes = entry.change !== null && 'changes' in entry.change ? entry.change.changes : []
        this.#areKnown ||= changes.some(({ nodeId }) => nodeId === id)
      }
      next += page.length
    }
  }
}
