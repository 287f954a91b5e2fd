import Table from 'cli-table3'

const borders =
  'top top-mid top-left top-right bottom bottom-mid bottom-left bottom-right left left-mid mid mid-mid right right-mid'
const chars = { ...Object.fromEntries(borders.split(' ').map((name) => [name, ''])), middle: '  ' }

/** Returns the lines of a borderless table, which is easy to process with grep or awk. */
export function formatTable(head: string[], rows: (string | number)[][]): string[] {
  const table = new Table({
    head,
    chars,
    style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0 },
  })
  // Pad each row, because cli-table3 adds blank lines if all rows are shorter than the header.
  table.push(...rows.map((row) => head.map((_, i) => row[i] ?? '')))
  return table
    .toString()
    .split('\n')
    .map((line) => line.trimEnd())
}
