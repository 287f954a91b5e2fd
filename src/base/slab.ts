/** Allocates small byte arrays as views of a shared buffer, called a slab. */

/** The same size as Node's Buffer pool. */
const slabSize = 8192

/**
 * Returns an allocator of zeroed bytes. Arrays of up to a quarter of a slab share one, because allocating a
 * buffer for a small command costs more than replicating the command.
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
    // Rounds up to a multiple of 8, so that each array is aligned for views such as a `Float64Array`.
    offset += (length + 7) & ~7
    return bytes
  }
}
