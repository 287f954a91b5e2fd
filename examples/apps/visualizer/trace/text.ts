/** Prepares the keys and values of users for display. */

const segmenter = new Intl.Segmenter()

/** Returns the width of a text in Latin characters. Chinese, Japanese and Korean ones are twice as wide. */
export function widthOf(text: string): number {
  return text.replaceAll(/[\u2e80-\ud7a3\uff00-\uff60]/g, '..').length
}

/** Shortens a text to `maxWidth`, including an ellipsis. It never cuts a character. */
export function shorten(text: string, maxWidth: number): string {
  if (widthOf(text) <= maxWidth) return text
  let start = ''
  for (const { segment } of segmenter.segment(text)) {
    if (widthOf(start + segment) >= maxWidth) break
    start += segment
  }
  return `${start}…`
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
    if (widthOf([...shown, pair].join(' ')) > maxLength) {
      if (shown.length === 0) return shorten(pair, maxLength)
      break
    }
    shown.push(pair)
  }
  return `${shown.sort().join(' ')}${hasMore || shown.length < pairs.length ? ' …' : ''}`
}
