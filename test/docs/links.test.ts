import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { lessons } from '../../tools/docs/lessons.ts'
import { findBrokenLinks } from '../../tools/docs/links.ts'
import { collectPages, lessonsPage, pathOf } from '../../tools/docs/pages.ts'
import { repository, repositoryFiles } from '../../tools/support/repository.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'

test('the links and anchors in all Markdown files are valid, and none leads to a local port', () => {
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

test('links to a local address are reported, and commands that use one are not', () => {
  const root = temporaryDirectory()
  const lines = [
    '[1](http://127.0.0.1:7117/#lesson=election) <http://localhost:8000> http://[::1]:8000/status',
    '`curl http://127.0.0.1:8001` [2](https://localhost.example.com)',
  ]
  writeFileSync(join(root, 'a.md'), lines.join('\n'))
  expect(findBrokenLinks(root, ['a.md'])).toEqual([
    'a.md: http://127.0.0.1:7117/#lesson=election: a local address',
    'a.md: http://localhost:8000: a local address',
    'a.md: http://[::1]:8000/status: a local address',
  ])
})

test('on the site, the section of each lesson and the links to it open the lesson', () => {
  const { pages } = collectPages([lessonsPage])
  const page = pages.get(pathOf(lessonsPage)) ?? ''
  const linked = [...page.matchAll(/\[Run the lesson\]\S+#lesson=([\w-]+)/g)]
  expect(linked.map(([, name]) => name)).toEqual(lessons.map(({ name }) => name))
  expect(pages.get('/reference/glossary.md')).toContain(
    '[Compaction](../visualizer/index.html#lesson=snapshot){target=_self}',
  )
})
