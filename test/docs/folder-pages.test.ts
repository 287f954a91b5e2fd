import { expect, test } from 'vitest'
import { folderPages } from '../../tools/docs/folder-pages.ts'

test('redirects each folder of the site to its first page, unless it has an index page', () => {
  const pages = folderPages([
    '/guide/overview.md',
    '/guide/locks.md',
    '/reference/errors.md',
    '/performance.md',
    '/examples/shop.md',
    '/examples/index.md',
  ])

  expect([...pages].map(([path, html]) => [path, /url=([^"]+)/.exec(html)?.[1]])).toEqual([
    ['/guide/index.html', 'overview.html'],
    ['/reference/index.html', 'errors.html'],
  ])
})
