import { globSync } from 'node:fs'
import { expect, test } from 'vitest'
import { errorLists, errorsPage, withErrorLists } from '../../tools/docs/errors.ts'
import { collectPages, pathOf } from '../../tools/docs/pages.ts'
import { readSource } from '../../tools/support/repository.ts'

const lists = errorLists()
const entries = [...lists.values()].flat()
const namesIn = (...headings: string[]): Set<string> =>
  new Set(headings.flatMap((heading) => lists.get(heading)!.map(({ name }) => name)))

const withoutComments = (file: string): string => readSource(file).replaceAll(/\/\*\*[^]*?\*\/|\/\/.*/g, '')

/** Returns the strings of the union or the array that follows `start` in a source file. */
function strings(file: string, start: RegExp): Set<string> {
  const members = new RegExp(`${start.source}((?:[\\s|,]*'[^']+')+)`, 's').exec(withoutComments(file))?.[1]
  expect(members, `${start.source} in ${file}`).toBeDefined()
  return new Set(members!.match(/[\w-]+/g))
}

/** Returns all matches in the source files of a folder. */
function matches(folder: string, pattern: RegExp): Set<string> {
  return new Set(globSync(`${folder}/**/*.ts`).flatMap((file) => withoutComments(file).match(pattern) ?? []))
}

test('the error reference is up to date', () => {
  const page = readSource(errorsPage)
  expect(page, 'Run `node tools/docs/update-errors.ts`').toBe(withErrorLists(page))
})

test('each code and reason has a line, which the site shows with its details', () => {
  const page = collectPages([errorsPage]).pages.get(pathOf(errorsPage))
  for (const { name, summary, details } of entries) {
    expect(summary, name).toMatch(/^[A-Z`].+\.$/)
    for (const text of [summary, ...details]) expect(page).toContain(text.split('`quorate-raft/docs')[0])
  }
})

test('the reference has each code that occurs in the source', () => {
  const codes = matches('src', /(?<=')(?:ERR_[A-Z_]*[A-Z]|ABORT_ERR)(?=')/g)
  const codesOfNode = new Set(['ERR_ACCESS_DENIED', 'ERR_PARSE_ARGS_UNKNOWN_OPTION'])
  expect(namesIn('Error codes', 'Command-line codes')).toEqual(codes.difference(codesOfNode))
})

test("the reference has each of quorate's own rejections", () => {
  expect(namesIn('Rejection reasons')).toEqual(matches('src', /(?<=new CommandRejectedError\(\s*')[\w-]+/g))
})

test('the reference has each reason for skipping a slot', () => {
  const reasons = matches('src/machines/built-in/jobs', /(?<=outcome: 'skipped',[^}]*reason: ')[\w-]+/g)
  expect(namesIn('Skipped slots')).toEqual(reasons)
})

test.each([
  ['Refusal reasons', 'src/common/api/errors.ts', /type RefusalReason =/],
  ['Internal refusals', 'src/common/api/errors.ts', /type PeerRefusalReason =/],
  ['OutcomeUnknownError', 'src/common/api/errors.ts', /class OutcomeUnknownError .*?readonly reason:/],
  ['HandlerError', 'src/common/api/errors.ts', /class HandlerError .*?readonly reason:/],
  ['JoinError', 'src/common/api/errors.ts', /class JoinError .*?readonly reason:/],
  ['PositionError', 'src/machines/api/errors.ts', /class PositionError .*?readonly reason:/],
  ['ConfChangeError', 'src/core/errors.ts', /type ConfChangeRule =/],
  ['Rejected handshakes', 'src/transport/tcp/handshake.ts', /const statuses = \[\s*'accepted'/],
])('the section "%s" has each value of its type', (heading, file, start) => {
  expect(namesIn(heading)).toEqual(strings(file, start))
})
