/** Mistakes of the storages and transports that split a payload into pieces. */

/** The default chunk size of the file streams of Node.js. */
export const pieceSize = 2 ** 16

export function split(data: Uint8Array, size = pieceSize): Uint8Array[] {
  const count = Math.ceil(data.length / size)
  return Array.from({ length: count }, (_, i) => data.subarray(i * size, (i + 1) * size))
}

/** Orders the pieces as keys without padding would, so that piece 10 precedes piece 2. */
export function sortPiecesAsText(data: Uint8Array, size = pieceSize): Uint8Array {
  const pieces = split(data, size)
  const keys = pieces.map((_, i) => String(i)).sort()
  return Buffer.concat(keys.map((key) => pieces[Number(key)]!))
}

/** Swaps the third and the fourth piece. A second call restores the order. */
export function swapPieces(data: Uint8Array): Uint8Array {
  const pieces = split(data)
  if (pieces.length < 5) return data
  return Buffer.concat(pieces.with(2, pieces[3]!).with(3, pieces[2]!))
}

/** Copies a payload of several pieces into one buffer, which the next such payload overwrites. */
export class ReassemblyBuffer {
  #buffer: Uint8Array | undefined

  join(data: Uint8Array): Uint8Array {
    if (data.length <= pieceSize) return data

    this.#buffer ??= new Uint8Array(2 ** 23)
    this.#buffer.set(data)
    return this.#buffer.subarray(0, data.length)
  }
}
