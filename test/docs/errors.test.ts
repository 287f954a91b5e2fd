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
  expect(codes).toEqual(union('src/base/errors.ts', /type RaftErrorCode =/))
})

test('the error reference has each refusal reason in a row or in the list below the table, and no other', () => {
  const section = page.split('\n## ').find((text) => text.startsWith('Refusal reasons')) ?? ''
  const listed = section.slice(section.indexOf('\n- ')).match(/(?<=`)(?!cause`)[a-z-]+(?=`)/g) ?? []
  const reasons = [...firstColumn(section), ...listed].toSorted()
  expect(reasons).toEqual(union('src/common/api/errors.ts', /type RefusalReason =/))
})

test.each([
  ['ERR_OUTCOME_UNKNOWN', /class OutcomeUnknownError .*?readonly reason:/],
  ['ERR_HANDLER_FAILED', /class HandlerError .*?readonly reason:/],
  ['ERR_JOIN', /class JoinError .*?readonly reason:/],
])('the row of %s names each of its reasons', (code, start) => {
  for (const reason of union('src/common/api/errors.ts', start))
    expect(page).toMatch(new RegExp(`${code}.*\`${reason}\``))
})

test('each row of the error reference describes one name, and says whether a retry can help', () => {
  const rows = page.match(/^\| `.*(?=\n(?!\|---))/gm) ?? []
  expect(rows).not.toEqual([])
  for (const row of rows)
    expect(row).toMatch(/^\| `[\w-]+`(<br>`\w+Error`)? \| [^|]+ \| (Yes|No|See)\b[^|]* \|$/)
})
