import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { repository, run } from './install.ts'

const readme = readFileSync(join(repository, 'README.md'), 'utf8')
const quickStart = join(repository, 'examples/quick-start/index.ts')

/** Returns the README's code blocks in the given language. */
function blocks(language: string): string[] {
  return [...readme.matchAll(/^```(\w+)\n(.*?)^```$/gms)]
    .filter(([, name]) => name === language)
    .map(([, , code]) => code ?? '')
}

test("the README's quick start matches the example", () => {
  expect(blocks('ts')[0]).toBe(readFileSync(quickStart, 'utf8'))
})

test('the README shows the output of the example', () => {
  const printed = run(process.execPath, ['--import', 'tsx', quickStart], repository)
  expect(blocks('text')[0]).toBe(printed)
})

test('relative links in Markdown files point to existing files', () => {
  const pages = run('git', ['ls-files', '*.md'], repository).trim().split('\n')
  const links = pages.flatMap((page) =>
    [...readFileSync(join(repository, page), 'utf8').matchAll(/\]\((?!https?:)([^)#]+)[)#]/g)].map(
      ([, target = '']) => ({ page, target }),
    ),
  )
  expect(links.length).toBeGreaterThan(5)
  expect(links.filter(({ page, target }) => !existsSync(join(repository, dirname(page), target)))).toEqual([])
})
