/** Text formatting shared by the scenarios and the console. */

/** Returns `1 node` or `3 nodes`. */
export function pluralize(n: number, noun: string): string {
  return `${n} ${noun}${n === 1 ? '' : 's'}`
}

/** Returns `1`, `1 and 2` or `1, 2 and 3`. */
export function formatList(items: readonly (number | string)[]): string {
  if (items.length < 2) return items.join('')
  return `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`
}

/** Returns `node 1` or `nodes 1, 2 and 3`. */
export function formatNodes(ids: readonly number[]): string {
  return `${ids.length === 1 ? 'node' : 'nodes'} ${formatList(ids)}`
}

/** Returns one line per row, with left-aligned columns. */
export function formatTable(rows: readonly (readonly string[])[], indent: string): readonly string[] {
  const width = (column: number) => Math.max(...rows.map((row) => row[column]?.length ?? 0))
  return rows.map((row) => (indent + row.map((cell, i) => cell.padEnd(width(i))).join('  ')).trimEnd())
}
