/**
 * Puts headers in front of large byte arrays without copying them.
 *
 * A value gets several headers on its way to the log, each from another layer. V8 starts a full collection
 * after a few megabytes of new ArrayBuffers, so a copy in each layer would cost far more than the time to
 * copy. A large array is therefore allocated with unused bytes before it, its headroom.
 *
 * The headroom has one owner. An array hands it on when it is extended, so no byte is written twice, and a
 * second extension of the same array is a copy.
 */

/** Enough for the headers of a call, an envelope and a request, unless a key is very long. */
const headroom = 512
/** A shorter array has no headroom, which would add too much to its size. */
const minLength = 16 * headroom

/** The arrays that own their headroom. None of them may be an array that the application can change. */
const owners = /* @__PURE__ */ new WeakSet<Uint8Array>()

type Allocator = (length: number) => Uint8Array

const allocateAlone: Allocator = (length) => new Uint8Array(length)

/** Returns zeroed bytes that {@link withHead} can extend. Short arrays come from `allocate`. */
export function allocateBody(length: number, allocate: Allocator): Uint8Array {
  if (length < minLength) return allocate(length)
  const bytes = new Uint8Array(new ArrayBuffer(headroom + length), headroom)
  owners.add(bytes)
  return bytes
}

/**
 * Returns `headLength` zeros for the caller to overwrite, followed by the bytes of `body`. The result may
 * share its memory with `body`, if that is a result of this function or of {@link allocateBody}.
 */
export function withHead(
  headLength: number,
  body: Uint8Array,
  allocate: Allocator = allocateAlone,
): Uint8Array {
  const length = headLength + body.length
  if (body.length >= minLength && headLength <= body.byteOffset && owners.delete(body)) {
    const extended = new Uint8Array(body.buffer, body.byteOffset - headLength, length)
    owners.add(extended)
    return extended
  }
  const copy = allocateBody(length, allocate)
  copy.set(body, headLength)
  return copy
}

/**
 * Returns bytes that the application may change or transfer. An array that owns headroom is copied, because
 * it may share its memory with an array that it has extended, such as the payload of an entry.
 */
export function unshared(bytes: Uint8Array): Uint8Array {
  return owners.has(bytes) ? bytes.slice() : bytes
}
