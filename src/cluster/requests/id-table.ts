/**
 * Looks up short-lived items by an id that the table has chosen. A `Map` with such a high turnover would
 * burden the garbage collector (see `base/linked-list.ts`).
 */
export class IdTable<Item extends { readonly id: number }> {
  /** An item is in the slot `id % #slots.length`. `nextId` skips the ids whose slot is taken. */
  #slots: (Item | undefined)[] = emptySlots(minSlots)
  #size = 0
  #lastId = 0

  get size(): number {
    return this.#size
  }

  /**
   * Returns an id that is higher than all earlier ids. The id is valid for {@link IdTable.add} until the next
   * call of this method.
   */
  nextId(): number {
    const { length } = this.#slots
    // Half of the slots stay free, which keeps the search below short.
    if (2 * this.#size >= length) this.#resize(2 * length)
    else if (this.#size === 0 && length > maxIdleSlots) this.#resize(minSlots)
    do this.#lastId++
    while (this.#slots[this.#lastId % this.#slots.length] !== undefined)
    return this.#lastId
  }

  /** Adds an item whose id comes from {@link IdTable.nextId}, so its slot is free. */
  add(item: Item): void {
    this.#slots[item.id % this.#slots.length] = item
    this.#size++
  }

  get(id: number): Item | undefined {
    const item = this.#slots[id % this.#slots.length]
    return item?.id === id ? item : undefined
  }

  delete(id: number): void {
    if (this.get(id) === undefined) return
    this.#slots[id % this.#slots.length] = undefined
    this.#size--
  }

  /** Returns the items in the order of their ids. */
  values(): Item[] {
    return this.#slots.filter((item) => item !== undefined).sort((a, b) => a.id - b.id)
  }

  /**
   * Causes no collision: only an empty table shrinks, and ids that differ modulo a length also differ modulo
   * twice that length.
   */
  #resize(length: number): void {
    const previous = this.#slots
    this.#slots = emptySlots(length)
    for (const item of previous) if (item !== undefined) this.#slots[item.id % length] = item
  }
}

const minSlots = 2
/** An empty table with more slots than this shrinks, to release the memory of a burst. */
const maxIdleSlots = 4096

/** Unlike `new Array(length)`, this leaves no holes. */
function emptySlots(length: number): undefined[] {
  const slots: undefined[] = []
  while (slots.length < length) slots.push(undefined)
  return slots
}
