/** Wraps text to the width of a standard terminal. */

const maxColumns = 80

/**
 * Returns the lines of `text`. The first starts with `prefix`, and the others are indented by `indent`
 * columns. Lines break at a space, and inside a word only if the word is longer than a line.
 */
export function wrap(prefix: string, text: string, indent = prefix.length): readonly string[] {
  const lines: string[] = []
  let rest = Array.from(new Intl.Segmenter().segment(text), ({ segment }) => segment)
  let start = prefix

  for (;;) {
    const count = countFitting(rest, maxColumns - start.length)
    if (count === rest.length) return [...lines, start + rest.join('')]

    const space = rest.lastIndexOf(' ', count)
    lines.push(start + rest.slice(0, space > 0 ? space : count).join(''))
    rest = rest.slice(space > 0 ? space + 1 : count)
    start = ' '.repeat(indent)
  }
}

/** Returns the lines of a table of terms and their descriptions, which wrap in their own column. */
export function wrapTable(rows: readonly (readonly [string, string])[], indent: string): readonly string[] {
  const width = Math.max(...rows.map(([term]) => term.length))
  return rows.flatMap(([term, description]) => wrap(`${indent}${term.padEnd(width)}  `, description))
}

function countFitting(characters: readonly string[], columns: number): number {
  let used = 0
  for (const [index, character] of characters.entries()) {
    used += maxWidthOf(character)
    if (used > columns) return index
  }
  return characters.length
}

/** Returns an upper bound of a character's width. Wide characters, such as CJK, start at U+1100. */
function maxWidthOf(character: string): number {
  if (character === '\t') return 8
  return /[\u{1100}-\u{10FFFF}]/u.test(character) ? 2 : 1
}
