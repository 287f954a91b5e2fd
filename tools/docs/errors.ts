/** The error codes and the refusal reasons, from the doc comments of their types. */

import { readFileSync } from 'node:fs'

interface Member {
  readonly name: string
  /** Its doc comment, or an empty string if it has none. */
  readonly text: string
}

/** Returns the members of a union of string literals. */
function membersOf(file: string, type: string): Member[] {
  const [union = ''] =
    new RegExp(`(?<=^export type ${type} =\\n)(?: .*\\n)+`, 'm').exec(readFileSync(file, 'utf8')) ?? []
  return [...union.matchAll(/(?:\/\*\*([^]*?)\*\/\s+)?\| '([\w-]+)'/g)].map(
    ([, comment = '', name = '']) => ({
      name,
      text: comment
        .replaceAll(/\n +\*?/g, '')
        .replaceAll(/\{@link (\S+)\}/g, '`$1`')
        .trim(),
    }),
  )
}

export const errorCodes = (): Member[] => membersOf('src/base/errors.ts', 'RaftErrorCode')

export const refusalReasons = (): Member[] => membersOf('src/common/api/errors.ts', 'RefusalReason')

/**
 * Completes the error reference, whose last two sections are those of the reasons and the codes. Each code
 * gets a heading, because a search result or a link can point only to a heading.
 */
export function withErrorSections(page: string): string {
  const reasons = refusalReasons().map(({ name, text }) => `- \`${name}\`: ${text}\n`)
  const codes = errorCodes().map(({ name, text }) => `\n### ${name}\n\n${text}\n`)
  return page.replace('\n## Error codes', (heading) => `\n${reasons.join('')}${heading}`) + codes.join('')
}
