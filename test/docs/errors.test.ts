import { expect, test } from 'vitest'
import { errorCodes, refusalReasons } from '../../tools/docs/errors.ts'
import { collectPages, errorsPage, pathOf } from '../../tools/docs/pages.ts'
import { readSource } from '../../tools/support/repository.ts'

/** Returns the members of the union of string literals that follows `start` in a source file. */
function union(file: string, start: RegExp): string[] {
  const source = readSource(file).replaceAll(/\/\*\*[^]*?\*\/|\/\/.*/g, '')
  const members = new RegExp(`${start.source}((?:[\\s|]*'[^']+')+)`, 's').exec(source)?.[1] ?? ''
  expect(members, `${start.source} in ${file}`).not.toBe('')
  return members.match(/[\w-]+/g)!
}

test.each([
  { type: 'RaftErrorCode', file: 'src/base/errors.ts', members: errorCodes() },
  { type: 'RefusalReason', file: 'src/common/api/errors.ts', members: refusalReasons() },
])('each member of $type has a doc comment, which the site shows', ({ type, file, members }) => {
  expect(members.map(({ name }) => name)).toEqual(union(file, new RegExp(`type ${type} =`)))
  const page = collectPages([errorsPage]).pages.get(pathOf(errorsPage))
  for (const { name, text } of members) {
    expect(text, name).toMatch(/^[A-Z`].+\.$/)
    expect(page).toContain(text.split('`quorate-raft/docs')[0])
  }
})

test.each([
  ['ERR_OUTCOME_UNKNOWN', /class OutcomeUnknownError .*?readonly reason:/],
  ['ERR_HANDLER_FAILED', /class HandlerError .*?readonly reason:/],
  ['ERR_JOIN', /class JoinError .*?readonly reason:/],
])('the doc comment of %s names each of its reasons', (code, start) => {
  const { text } = errorCodes().find(({ name }) => name === code)!
  for (const reason of union('src/common/api/errors.ts', start)) expect(text).toContain(`\`${reason}\``)
})
