/**
 * A list for items that are added and deleted at a high rate.
 *
 * A `Set` or `Map` is unsuitable for them. V8 keeps a pointer from each of its replaced hash tables to the
 * next one. Once one table is in the old generation, all later tables and their items survive the young
 * collections, although they are garbage. Under a high load of proposals, copying them takes a third of the
 * CPU time.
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

  add(item: Item): Link<Item> {
    const link = { item, previous: this.#last, next: null }
    if (this.#last === null) this.#first = link
    else this.#last.next = link
    this.#last = link
    this.#size++
    return link
  }

  /** Deletes a link of this list. Returns false if it was deleted before. */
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

  /** The loop may delete the current item, but no other. */
  *[Symbol.iterator](): Generator<Item, void> {
    for (let link = this.#first; link !== null;) {
      const { item, next } = link
      yield item
      link = next
    }
  }
}
