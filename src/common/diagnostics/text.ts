/** Keeps the application's text from forging a line or controlling a terminal. */

/**
 * Control characters, line separators, lone surrogates, and characters that are invisible or reorder text.
 */
const unprintable = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu

const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

/** Escapes each unprintable character. The default form is that of JSON, so valid JSON stays valid. */
export function escapeControls(text: string, escape: (char: string) => string = toJsonEscape): string {
  return text.replaceAll(unprintable, (char) => shortEscapes[char] ?? escape(char))
}

/** JSON escapes each half of a surrogate pair separately, so the pattern omits the flag `u`. */
function toJsonEscape(char: string): string {
  return char.replaceAll(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
