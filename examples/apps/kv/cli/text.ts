/** Formats text that users have chosen, such as keys and values, for a terminal or a shell. */

/** Escapes control characters and invisible characters as JSON does, so valid JSON stays valid. */
export function escapeControls(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu, (char) =>
    char < ' '
      ? JSON.stringify(char).slice(1, -1)
      : char.replaceAll(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`),
  )
}

export function quoteArgument(text: string): string {
  if (/^[\w=:,./-]+$/.test(text)) return text
  return process.platform === 'win32' ? `"${text}"` : `'${text.replaceAll("'", `'\\''`)}'`
}

/** Removes the user and the password from the addresses that an error message repeats. */
export function hidePasswords(message: string): string {
  return message.replaceAll(/(?<=['"])[^'":\n]*:.*@/g, '***@')
}
