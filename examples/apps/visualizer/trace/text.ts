/** Prepares the keys and values of users for display. */

const segmenter = new Intl.Segmenter()

/** Shortens a text to `maxLength` characters, of which the last is then an ellipsis. */
export function shorten(text: string, maxLength: number): string {
  const characters: string[] = []
  for (const { segment } of segmenter.segment(text)) {
    if (characters.length === maxLength) return `${characters.slice(0, -1).join('')}…`
    characters.push(segment)
  }
  return text
}

/** Escapes the characters that would be invisible, or would reorder the text around them. */
export function escapeControls(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Bidi_Control}\u200b\ufeff]/gu, (char) =>
    char < ' ' ? JSON.stringify(char).slice(1, -1) : `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** Formats a value of the live service, or its start. A value that is not UTF-8 is shown in hexadecimal. */
export function formatBytes(bytes: Uint8Array, isShortened: boolean): string {
  const mark = isShortened ? '…' : ''
  try {
    // In a stream, the decoder omits a character that is cut off.
    const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
    return escapeControls(decoder.decode(bytes, { stream: isShortened })) + mark
  } catch {
    return `0x${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}${mark}`
  }
}

export function fromBase64(base64: string): Uint8Array {
  return Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0))
}

/** Formats a count, such as `1 key` or `1,200 keys`. */
export function formatCount(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
}

/** Formats the first pairs that fit in `maxLength` characters, such as `x=1 y=2 …`. */
export function formatPairs(
  pairs: readonly { readonly key: string; readonly value: string }[],
  maxLength: number,
  hasMore = false,
): string {
  const shown: string[] = []
  for (const { key, value } of pairs) {
    const pair = `${escapeControls(key)}=${value}`
    if ([...shown, pair].join(' ').length > maxLength) {
      if (shown.length === 0) return shorten(pairs.length > 1 ? `${pair} …` : pair, maxLength)
      break
    }
    shown.push(pair)
  }
  return `${shown.sort().join(' ')}${hasMore || shown.length < pairs.length ? ' …' : ''}`
}
