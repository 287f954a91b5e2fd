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

/** Shortens each text, except those that would then look the same. */
export function shortenAll(texts: readonly string[], maxWidth: number): string[] {
  const shortened = texts.map((text) => shorten(text, maxWidth))
  return texts.map((text) => {
    const short = shorten(text, maxWidth)
    return shortened.indexOf(short) === shortened.lastIndexOf(short) ? short : text
  })
}

/**
 * The characters that are invisible, look like a space, or reorder the text around them. Emoji and some
 * scripts need joiners and variation selectors, so those count only after an ASCII character.
 */
const invisible =
  /(?! |(?<=\P{ASCII})(?:\p{Join_Control}|\p{Variation_Selector}))[\p{Cc}\p{Z}\p{Default_Ignorable_Code_Point}]/gu
/** A text that looks like a JSON string or like bytes, or whose spaces at either end cannot be seen. */
const misleading = /^["\s]|^0x[\da-f]*…?$|\s$/

/** Returns a text as it is, or as a JSON string if it could otherwise be taken for another text. */
export function formatText(text: string): string {
  return misleading.test(text) || text.search(invisible) >= 0 ? quote(text) : text
}

/** Formats a key as the command field accepts it. */
export function formatKey(key: string): string {
  return key.includes('=') ? quote(key) : formatText(key)
}

/** Formats a key and its value, such as `x=1`. */
export function formatPair({ key, value }: { readonly key: string; readonly value: string }): string {
  return `${formatKey(key)}=${formatText(value)}`
}

function quote(text: string): string {
  return JSON.stringify(text).replaceAll(invisible, (char) =>
    char.replaceAll(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`),
  )
}

/** Decodes a value, or its start. Returns `null` if it is not UTF-8. */
export function decodeText(bytes: Uint8Array, isShortened: boolean): string | null {
  try {
    // In a stream, the decoder omits a character that is cut off.
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isShortened })
  } catch {
    return null
  }
}

/** Formats a value of the live service, or its start. A value that is not UTF-8 is shown in hexadecimal. */
export function formatBytes(bytes: Uint8Array, isShortened: boolean): string {
  const text = decodeText(bytes, isShortened)
  const mark = isShortened ? '…' : ''
  if (text !== null) return formatText(text + mark)
  return `0x${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}${mark}`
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
    const pair = `${formatKey(key)}=${value}`
    if (widthOf([...shown, pair].join(' ')) > maxLength) {
      if (shown.length === 0) return shorten(pair, maxLength)
      break
    }
    shown.push(pair)
  }
  return `${shown.sort().join(' ')}${hasMore || shown.length < pairs.length ? ' …' : ''}`
}
