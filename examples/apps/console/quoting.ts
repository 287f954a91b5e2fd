/** Quoted text in commands. Within quotes, a backslash escapes a quote or a backslash. */

import { InputError } from './command.ts'

/** Matches ` ; ` and the start of a comment, and whole quoted words so that both are skipped inside them. */
const separatorOrQuoted = /\s;(?=\s|$)|(?<=^|\s)#|(?<=^|[\s=])(["'])(?:\\.|[^\\])*?\1(?=\s|$)/gs

/** Splits a line at each ` ; ` outside quotes, and drops a comment. */
export function splitCommands(line: string): string[] {
  const commands: string[] = []
  let start = 0
  for (const { 0: match, index } of line.matchAll(separatorOrQuoted)) {
    if (match === '#') return [...commands, line.slice(start, index)]
    if (isQuoted(match)) continue
    commands.push(line.slice(start, index))
    start = index + match.length
  }
  return [...commands, line.slice(start)]
}

export function isQuoted(text: string): boolean {
  return /^["']/.test(text)
}

/**
 * Removes the quotes around `text`. Returns unquoted text unchanged.
 * @throws InputError if the text does not end with its opening quote
 */
export function unquote(text: string): string {
  if (!isQuoted(text)) return text
  const [, , content] = /^(["'])((?:\\.|[^\\])*)\1$/s.exec(text) ?? []
  if (content === undefined) throw new InputError(`text that starts with ${text[0]} must end with it`)
  return content.replaceAll(/\\(["'\\])/g, '$1')
}
