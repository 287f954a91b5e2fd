import { expect, test } from 'vitest'
import { readSource } from '../../tools/support/repository.ts'

const page = readSource('docs/reference/errors.md')

/** Returns the members of the union of string literals that follows `start` in a source file. */
function union(file: string, start: RegExp): string[] {
  const source = readSource(file).replaceAll(/\/\*\*.*?\*\//gs, '')
  const members = new RegExp(`${start.source}((?:[\\s|]*'[^']+')+)`, 's').exec(source)?.[1] ?? ''
  expect(members, `${start.source} in ${file}`).not.toBe('')
  return members.match(/[\w-]+/g)!.toSorted()
}

/** Returns the code spans in the first column of the tables, without their headers. */
function firstColumn(markdown: string): string[] {
  const cells = markdown.match(/^\| `[^|]+(?=.*\n(?!\|---))/gm) ?? []
  return cells.flatMap((cell) => cell.match(/[\w-]+/g) ?? []).toSorted()
}

test('the error reference has a row for each code, and for no other', () => {
  const codes = firstColumn(page).filter((name) => name.startsWith('ERR_'))
  expect(codes).toEqual(union('src/core/errors.ts', /type RaftErrorCode =/))
})

test.each([
  ['Refusal reasons', 'src/common/errors.ts', /type RefusalReason =/],
  ['Join errors', 'src/common/errors.ts', /class JoinError .*?readonly reason:/],
  ['Configuration rules', 'src/core/errors.ts', /type ConfChangeRule =/],
])('the section "%s" has a row for each value, and for no other', (heading, file, start) => {
  const section = page.split('\n## ').find((text) => text.startsWith(heading)) ?? ''
  expect(firstColumn(section)).toEqual(union(file, start))
})

test('the error reference explains each reason for an unknown outcome', () => {
  for (const reason of union('src/common/errors.ts', /class OutcomeUnknownError .*?readonly reason:/))
    expect(page).toMatch(new RegExp(`ERR_OUTCOME_UNKNOWN.*\`${reason}\``))
})

test('each row of the error reference describes one name, and says whether a retry can help', () => {
  const rows = page.match(/^\| `.*(?=\n(?!\|---))/gm) ?? []
  expect(rows).not.toEqual([])
  for (const row of rows)
    expect(row).toMatch(/^\| `[\w-]+`(<br>`\w+Error`)? \| [^|]+ \| (Yes|No|See)\b[^|]* \|$/)
})
