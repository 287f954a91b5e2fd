/**
 * The lists of the error reference, from the doc comments of the codes and the reasons. This module imports
 * only Node.js, so that `update-errors.ts` runs without an installation.
 */

import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

export const errorsPage = 'docs/reference/errors.md'

/** A code or a reason. */
export interface Entry {
  readonly name: string
  /** The cause and the remedy, or an empty string if the entry has no comment. */
  readonly summary: string
  /** Further paragraphs, which only the site shows. */
  readonly details: readonly string[]
}

/** Returns the text of a comment without its stars, and with code in place of its links. */
function textOf(comment: string): string {
  return comment.replaceAll(/^ +\* ?/gm, '').replaceAll(/\{@link\s+(\S+)\}/g, '`$1`')
}

const unwrap = (text: string): string => text.replaceAll(/\s+/g, ' ').trim()

/** Returns the first group of `pattern` in a source file. */
function find(file: string, pattern: string): string {
  const found = new RegExp(pattern, 'm').exec(readFileSync(file, 'utf8'))?.[1]
  if (found === undefined) throw new Error(`Cannot list the errors: ${file} has no match for ${pattern}`)
  return found
}

/**
 * Returns the strings of a union or an array that has one on each line. The first paragraph of a string's
 * comment is its summary.
 */
function membersOf(file: string, declaration: string): Entry[] {
  const members = find(file, `^(?:export type|const) ${declaration} =(?: \\[)?\\n((?: .*\\n)+)`)
  const member = /(?:\/\*\*([^]*?)\*\/\s+)?(?:\| )?'([\w-]+)',?$/gm
  return [...members.matchAll(member)].map(([, comment = '', name = '']) => {
    const [summary = '', ...details] = textOf(comment).split('\n\n').map(unwrap)
    return { name, summary, details }
  })
}

/** Returns the items of the list in the comment of a property, each of which starts with a value. */
function itemsOf(file: string, owner: string, property: string): Entry[] {
  const comment = find(
    file,
    `^export \\w+ ${owner}\\b(?:(?!^\\})[^])*?/\\*\\*((?:(?!\\*/)[^])*)\\*/\\s+readonly ${property}:`,
  )
  return [...textOf(comment).matchAll(/^- `([\w-]+)`:(.*(?:\n {2}.+)*)/gm)].map(
    ([, name = '', text = '']) => ({
      name,
      summary: unwrap(text),
      details: [],
    }),
  )
}

export const errorCodes = (): Entry[] => membersOf('src/base/errors.ts', 'RaftErrorCode')

/** The comment of a status starts with its wire value. The details concern only the wire format. */
function handshakeRejections(): Entry[] {
  return membersOf('src/transport/tcp/handshake.ts', 'statuses')
    .filter(({ name }) => name !== 'accepted')
    .map(({ name, summary }) => ({ name, summary: summary.replace(/^\d+: /, ''), details: [] }))
}

/** Returns the lists by the headings of their sections. */
export function errorLists(): Map<string, Entry[]> {
  const errors = 'src/common/api/errors.ts'
  return new Map([
    ['Error codes', errorCodes()],
    ['Command-line codes', itemsOf('src/cli/errors.ts', 'CommandError', 'code')],
    ['Refusal reasons', membersOf(errors, 'RefusalReason')],
    ['Internal refusals', membersOf(errors, 'PeerRefusalReason')],
    ['Rejection reasons', itemsOf(errors, 'CommandRejectedError', 'reason')],
    ['OutcomeUnknownError', itemsOf(errors, 'OutcomeUnknownError', 'reason')],
    ['HandlerError', itemsOf(errors, 'HandlerError', 'reason')],
    ['JoinError', itemsOf(errors, 'JoinError', 'reason')],
    ['PositionError', itemsOf('src/machines/api/errors.ts', 'PositionError', 'reason')],
    ['ConfChangeError', membersOf('src/core/errors.ts', 'ConfChangeRule')],
    ['Rejected handshakes', handshakeRejections()],
    ['Skipped slots', itemsOf('src/machines/built-in/jobs/row.ts', 'SlotRecord', 'reason')],
  ])
}

/** Replaces the list that ends each section of `errorLists`, and keeps the text before it. */
function replaceLists(page: string, format: (entry: Entry) => string): string {
  const lists = errorLists()
  const sections = page.split(/^(?=#)/m).map((section) => {
    const heading = /^#+ (.+)/.exec(section)?.[1] ?? ''
    const entries = lists.get(heading)
    if (entries === undefined) return section
    lists.delete(heading)
    const [introduction = ''] = section.split(/^- /m)
    return `${introduction.trimEnd()}\n\n${entries.map(format).join('\n')}\n\n`
  })
  if (lists.size > 0) throw new Error(`${errorsPage} lacks the sections ${[...lists.keys()].join(', ')}`)
  return `${sections.join('').trimEnd()}\n`
}

/** Returns the page for the repository and the package, with one line for each entry. */
export function withErrorLists(page: string): string {
  const link = (_: string, file: string, anchor: string): string =>
    `[${posix.basename(file)}](${posix.relative(posix.dirname(errorsPage), file)}${anchor})`
  return replaceLists(
    page,
    ({ name, summary }) =>
      `- \`${name}\`: ${summary.replaceAll(/`quorate-raft\/(docs\/[\w/-]+\.md)((?:#[\w-]+)?)`/g, link)}`,
  )
}

/**
 * Returns the page for the site, which also has the details. Each code gets a heading, because a search result
 * or a link can point only to a heading.
 */
export function withErrorSections(page: string): string {
  return replaceLists(page, ({ name, summary, details }) => {
    const text = [summary, ...details].join(' ')
    return /^[A-Z]/.test(name) ? `### ${name}\n\n${text}\n` : `- \`${name}\`: ${text}`
  })
}
