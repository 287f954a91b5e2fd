/** Reorders the pages that TypeDoc has generated, so that each opens with what a reader needs first. */

import { slugify } from './links.ts'

/** Puts the purpose and the example of a function before its signature. */
export function withExampleFirst(page: string): string {
  const text = page.replaceAll(/^## Call Signature\n\n/gm, '')
  const signature = /^> .*\n\n/m.exec(text)?.[0] ?? ''
  const [section, example] = /^#+ Example\n\n((?:```\w+\n[^]*?^```\n*)+)/m.exec(text) ?? []
  if (section === undefined) throw new Error(`An @example is missing in "${page.split('\n')[0]}"`)
  return text
    .replace(signature, '')
    .replace(section, '')
    .replace(/^(?=##)/m, () => `## Example\n\n${example}\n\n## Signature\n\n${signature}`)
}

/**
 * Lists the methods of a class or an interface after its purpose, each with the first sentence of its
 * comment.
 */
export function withMethodList(page: string): string {
  const methods = page.split(/^(?=##? |### )/m).flatMap((section) => {
    const name = /^### (\w+)\(\)/.exec(section)?.[1]
    if (name === undefined) return []
    const comment = /^> .*\n\n(?:\*\*`Experimental`\*\*\n\n)?((?:[^#\n].*\n)*)/m.exec(section)?.[1] ?? ''
    const [summary] = comment.replaceAll('\n', ' ').split(/(?<=\.) /)
    return [`| [\`${name}\`](#${slugify(name)}) | ${summary} |\n`]
  })
  if (methods.length === 0) return page
  const table = `| Method | Description |\n|---|---|\n${methods.join('')}\n`
  return withErrorsLast(page).replace(/^(?=## )/m, () => table)
}

/** Moves the paragraphs about error codes from the introduction to a section at the end. */
function withErrorsLast(page: string): string {
  const end = page.search(/^## /m)
  const [title = '', purpose = '', ...paragraphs] = page.slice(0, end).split(/(?<=\n\n)/)
  const errors = paragraphs.filter((paragraph) => paragraph.includes('`ERR_'))
  if (errors.length === 0) return page

  const others = paragraphs.filter((paragraph) => !errors.includes(paragraph))
  return [title, purpose, ...others, page.slice(end), '\n## Errors\n\n', ...errors].join('')
}
