/** The stored rows of one machine. Each table is a copy-on-write B+ tree of encoded values, so a clone copies no rows. */

import library from 'sorted-btree'

export interface ReadonlyTree {
  readonly size: number
  get(key: string): string | undefined
  getPairOrNextHigher(key: string): [key: string, text: string] | undefined
  /** Starts at the first key that is at least `from`. */
  entries(from?: string): Iterable<[key: string, text: string]>
  clone(): Tree
}

export interface Tree extends ReadonlyTree {
  set(key: string, text: string): void
  delete(key: string): void
}

type TreeClass = new (entries: undefined, compare: (a: string, b: string) => number) => Tree

/** The library is CommonJS. Its default import is the class in most bundlers, but the module object in Node.js. */
const BTree: TreeClass = 'default' in library ? library.default : library

/** The new encoding of a row, or `null` if it is deleted. */
export type Write = readonly [table: string, key: string, text: string | null]

function createTree(): Tree {
  return new BTree(undefined, (a, b) => (a < b ? -1 : a === b ? 0 : 1))
}

export const noRows: ReadonlyTree = /* @__PURE__ */ createTree()

export class Store {
  /** Has no empty tables, so that equal states have equal snapshots. */
  readonly #tables = new Map<string, Tree>()
  #checksum = 0

  /** The sum of the hashes of all rows. Each write updates it, because a scan would pause the commands. */
  get checksum(): number {
    return this.#checksum
  }

  /** The names of the tables that have rows, in order. */
  get tables(): string[] {
    return [...this.#tables.keys()].sort()
  }

  /** The result is valid until the next write. */
  rows(table: string): ReadonlyTree {
    return this.#tables.get(table) ?? noRows
  }

  /** The only way to change a store. */
  apply(writes: readonly Write[]): void {
    for (const [table, key, text] of writes) {
      let tree = this.#tables.get(table)
      if (tree === undefined && text === null) continue
      if (tree === undefined) this.#tables.set(table, (tree = createTree()))
      const previous = tree.get(key) ?? null
      if (previous === text) continue
      const seed = hash(key, hash(table, 0))
      if (previous !== null) this.#checksum = (this.#checksum - hash(previous, seed)) | 0
      if (text !== null) this.#checksum = (this.#checksum + hash(text, seed)) | 0
      if (text === null) tree.delete(key)
      else tree.set(key, text)
      if (tree.size === 0) this.#tables.delete(table)
    }
  }

  /** Later writes to either store do not affect the other. */
  clone(): Store {
    const copy = new Store()
    for (const [table, tree] of this.#tables) copy.#tables.set(table, tree.clone())
    copy.#checksum = this.#checksum
    return copy
  }
}

/** FNV-1a, followed by the finalizer of MurmurHash3. Without that, the changes of two similar rows could cancel out in a sum. */
function hash(text: string, seed: number): number {
  let value = seed ^ 0x811c9dc5
  for (let i = 0; i < text.length; i++) value = Math.imul(value ^ text.charCodeAt(i), 0x01000193)
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35)
  return value ^ (value >>> 16)
}
