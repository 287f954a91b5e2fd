import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { findBrokenLinks } from '../../tools/docs/links.ts'
import { temporaryDirectory } from '../support/temporary.ts'
import { repository, repositoryFiles } from './repository.ts'

test('the links and anchors in all Markdown files are valid', () => {
  // The landing page has the paths of the site, whose build checks them.
  const pages = repositoryFiles('*.md', ':!tools/docs/home.md')
  expect(pages).toContain('docs/guide/getting-started.md')
  expect(findBrokenLinks(repository, pages)).toEqual([])
})

test('missing files and anchors are reported, and code is ignored', () => {
  const root = temporaryDirectory()
  const files = {
    'a.md': '# A\n## The `x` option?\n## A\n```sh\n# Comment\n[no](link)\n```\n`[no](link)` [up](../a.md)',
    'sub/b.md':
      '[1](../a.md#the-x-option) [2](../a.md#a-1) [3](../a.md#comment) [4](c.md) [5](https://x.test)',
    'c.html': '<h1 id="top">href="text"</h1><a href="#top"></a><a href="#end"></a><img src="/a.md">',
  }
  mkdirSync(join(root, 'sub'))
  for (const [file, text] of Object.entries(files)) writeFileSync(join(root, file), text)
  expect(findBrokenLinks(root, Object.keys(files))).toEqual([
    'a.md: ../a.md: no such file',
    `${join('sub/b.md')}: ../a.md#comment: no such anchor`,
    `${join('sub/b.md')}: c.md: no such file`,
    'c.html: #end: no such anchor',
    'c.html: /a.md: no such file',
  ])
})
