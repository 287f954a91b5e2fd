/**
 * An open-addressing hash set of fixed-width int32 tuples, compact enough for millions of search
 * configurations. It compares whole tuples, so a hash collision cannot change a verdict.
 */
export class TupleSet {
  readonly #width: number
  #tuples: Int32Array
  /** Tuple index plus one, or 0 for a free slot. The load factor is at most one half. */
  #slots: Int32Array
  #count = 0

  /** @param width - integers per tuple */
  constructor(width: number) {
    this.#width = width
    this.#tuples = new Int32Array(16 * width)
    this.#slots = new Int32Array(32)
  }

  get size(): number {
    return this.#count
  }

  /** Adds a copy of the tuple. Returns `false` if it was already present. */
  add(tuple: Int32Array): boolean {
    const slot = this.#find(tuple, 0)
    if (this.#slots[slot] !== 0) return false
    if (2 * (this.#count + 1) > this.#slots.length) {
      this.#grow()
      return this.add(tuple)
    }
    this.#tuples.set(tuple, this.#count * this.#width)
    this.#slots[slot] = ++this.#count
    return true
  }

  /** Returns the slot of the tuple at `source[offset]`, or the free slot where it belongs. */
  #find(source: Int32Array, offset: number): number {
    const mask = this.#slots.length - 1
    let slot = hash(source, offset, this.#width) & mask
    for (;;) {
      const position = this.#slots[slot] as number
      if (position === 0 || this.#equals((position - 1) * this.#width, source, offset)) return slot
      slot = (slot + 1) & mask
    }
  }

  #equals(start: number, source: Int32Array, offset: number): boolean {
    for (let i = 0; i < this.#width; i++) if (this.#tuples[start + i] !== source[offset + i]) return false
    return true
  }

  #grow(): void {
    const tuples = new Int32Array(2 * this.#tuples.length)
    tuples.set(this.#tuples)
    this.#tuples = tuples
    this.#slots = new Int32Array(2 * this.#slots.length)
    for (let position = 0; position < this.#count; position++)
      this.#slots[this.#find(tuples, position * this.#width)] = position + 1
  }
}

function hash(source: Int32Array, offset: number, width: number): number {
  let bits = width
  for (let i = 0; i < width; i++) {
    bits = Math.imul(bits ^ (source[offset + i] as number), 0x9e3779b1)
    bits ^= bits >>> 15
  }
  bits = Math.imul(bits, 0x735a2d97)
  return bits ^ (bits >>> 13)
}
