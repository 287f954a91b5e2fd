/**
 * A doubly linked list, for items that are added and deleted at a high rate.
 *
 * A `Set` or `Map` would burden the garbage collector. As items come and go, V8 replaces the collection's
 * hash table, and each discarded table points to its successor. Once one table is in the old generation, that
 * chain keeps all later tables and their items alive through young-generation collections. Under a high load
 * of proposals, copying this garbage takes a third of the CPU time.
 */

export interface Link<Item> {
  readonly item: Item
  previous: Link<Item> | null
  next: Link<Item> | null
}

export class LinkedList<Item> {
  #first: Link<Item> | null = null
  #last: Link<Item> | null = null
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Appends `item`, and returns the link with which to delete it. */
  add(item: Item): Link<Item> {
    const link = { item, previous: this.#last, next: null }
    if (this.#last === null) this.#first = link
    else this.#last.next = link
    this.#last = link
    this.#size++
    return link
  }

  /** Deletes a link of this list. Returns false if `link` is `null` or was already deleted. */
  delete(link: Link<Item> | null): boolean {
    if (link === null || (link.previous === null && link !== this.#first)) return false
    const { previous, next } = link
    if (previous === null) this.#first = next
    else previous.next = next
    if (next === null) this.#last = previous
    else next.previous = previous
    link.previous = null
    link.next = null
    this.#size--
    return true
  }

  /** During iteration, the caller may delete the current item, but no other. */
  *[Symbol.iterator](): Generator<Item, void> {
    for (let link = this.#first; link !== null;) {
      const { item, next } = link
      yield item
      link = next
    }
  }
}
