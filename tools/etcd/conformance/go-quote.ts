/** Go's %q format. */

/** Characters that need no escape: letters, marks, numbers, punctuation, symbols and the ASCII space. */
const printable = /^[\p{L}\p{M}\p{N}\p{P}\p{S} ]$/u

const escapes: ReadonlyMap<string, string> = new Map([
  ['"', '\\"'],
  ['\\', '\\\\'],
  ['\u0007', '\\a'],
  ['\b', '\\b'],
  ['\f', '\\f'],
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
  ['\v', '\\v'],
])

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Quotes bytes. Invalid UTF-8 is escaped byte by byte, as in `\x80`. */
export function goQuote(bytes: Uint8Array): string {
  let text = ''
  for (let offset = 0; offset < bytes.length;) {
    const char = charAt(bytes, offset)
    if (char === null) {
      text += `\\x${hex(bytes[offset] as number, 2)}`
      offset++
    } else {
      text += quoteChar(char)
      offset += Buffer.byteLength(char)
    }
  }
  return `"${text}"`
}

/** Decodes the character at an offset. Returns null if the bytes are not valid UTF-8. */
function charAt(bytes: Uint8Array, offset: number): string | null {
  const lead = bytes[offset] as number
  const length = lead < 0x80 ? 1 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4
  try {
    // The decoder also rejects overlong encodings and surrogates.
    return decoder.decode(bytes.subarray(offset, offset + length))
  } catch {
    return null
  }
}

function quoteChar(char: string): string {
  const escaped = escapes.get(char)
  if (escaped !== undefined) return escaped
  if (printable.test(char)) return char
  const code = char.codePointAt(0) as number
  if (code < 0x20 || code === 0x7f) return `\\x${hex(code, 2)}`
  return code < 0x10000 ? `\\u${hex(code, 4)}` : `\\U${hex(code, 8)}`
}

function hex(code: number, width: number): string {
  return code.toString(16).padStart(width, '0')
}
