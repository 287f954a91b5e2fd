/** The site clips a line of code that is wider than its column. tools/docs/.vitepress/theme/style.css sets the widths. */

import { expect, test } from 'vitest'
import { repositoryFiles } from './repository.ts'
import { readPage } from './snippets.ts'

/** The site wraps these languages, which show exact output. */
const wrapped = new Set(['jsonl', 'console'])

/** The landing page has two blocks side by side. */
const maxColumns = (page: string): number => (page === 'tools/docs/home.md' ? 68 : 100)

function findWideLines(page: string, text: string): string[] {
  let language: string | null = null
  let isIndented = false
  return text.split('\n').flatMap((line, index, lines) => {
    const fence = /^ *```(\w*)/.exec(line)
    if (fence !== null) language = language === null ? (fence[1] ?? '') : null
    // Markdown also treats an indented paragraph as code.
    isIndented = page.endsWith('.md') && line.startsWith('    ') && (isIndented || lines[index - 1] === '')
    const isCode = language === null ? isIndented : !wrapped.has(language)
    return isCode && line.length > maxColumns(page) ? [`${page}:${index + 1} has ${line.length} columns`] : []
  })
}

test('every code block fits the site in a window of 1,280 pixels', () => {
  const pages = repositoryFiles('*.md', 'src/*.ts', ':!test')
  expect(pages.flatMap((page) => findWideLines(page, readPage(page)))).toEqual([])
})

test('a wide line is reported only in a code block', () => {
  const wide = 'x'.repeat(101)
  const lines = [wide, '```', wide.slice(1), wide, '```', wide, '```jsonl', wide, '```', '', `    ${wide}`]
  expect(findWideLines('a.md', lines.join('\n'))).toEqual([
    'a.md:4 has 101 columns',
    'a.md:11 has 105 columns',
  ])
})
