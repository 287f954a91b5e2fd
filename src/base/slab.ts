/** Allocation of small byte arrays. */

/** The size of Node's Buffer pool. */
const slabSize = 8192

/**
 * Returns an allocator of zeroed bytes. Small arrays share a slab, because allocating each one costs more
 * than replicating it.
 */
export function createAllocator(): (length: number) => Uint8Array {
  let slab = new ArrayBuffer(0)
  let offset = 0
  return (length) => {
    if (length > slabSize / 4) return new Uint8Array(length)
    // A slab that was transferred to another thread has length 0, so it is replaced too.
    if (offset + length >= slab.byteLength) {
      slab = new ArrayBuffer(slabSize)
      offset = 0
    }
    const bytes = new Uint8Array(slab, offset, length)
    // The alignment allows other typed arrays over the same bytes.
    offset += (length + 7) & ~7
    return bytes
  }
}
