/** The links that only the site has. */

import { expect, test } from 'vitest'
import { linkNames, linkTargets } from '../../tools/docs/api-links.ts'
import { errorsPage } from '../../tools/docs/errors.ts'
import { collectPages, linkGuidePaths, pathOf } from '../../tools/docs/pages.ts'

test('the first mention of a type or a method links to its API page', () => {
  const paths = new Map([
    ['RaftNode', '/api/RaftNode.md'],
    ['map', '/api/map.md'],
  ])
  const targets = linkTargets(paths, new Map([['/api/RaftNode.md', '### propose()\n\n### isLeader\n']]))
  const page = '`RaftNode` `node.propose(x)` `RaftNode.propose` `RaftNode.isLeader` `node.other()` `map`'
  expect(linkNames(page, targets).split(' ')).toEqual([
    '[`RaftNode`](/api/RaftNode.md)',
    '[`node.propose(x)`](/api/RaftNode.md#propose)',
    '`RaftNode.propose`',
    '[`RaftNode.isLeader`](/api/RaftNode.md#isleader)',
    '`node.other()`',
    '`map`',
  ])
})

test('a page that the package names without a link is linked', () => {
  const { pages } = collectPages(['README.md'])
  expect(pages.get(pathOf('README.md'))).toContain('[Contributing](/contributing.md)')
})

test.each([
  ['See docs/CONTRIBUTING.md.', 'See [Contributing](/contributing.md).'],
  ['A log (docs/CONTRIBUTING.md)', 'A log ([Contributing](/contributing.md))'],
  ['See\ndocs/CONTRIBUTING.md#layout.', 'See\n[Layout](/contributing.md#layout).'],
  ['`a` or `quorate-raft/docs/CONTRIBUTING.md#layout`', '`a` or [Layout](/contributing.md#layout)'],
  ['docs/CONTRIBUTING.md#err\\_x', '[Contributing](/contributing.md#err_x)'],
])('the path of a guide in the doc comment %j becomes a link', (comment, linked) => {
  expect(linkGuidePaths(comment)).toBe(linked)
})

test.each([
  '```ts\n// docs/CONTRIBUTING.md\n```',
  '`cat docs/CONTRIBUTING.md`',
  '[docs/CONTRIBUTING.md](docs/CONTRIBUTING.md)',
  'https://example.com/docs/CONTRIBUTING.md',
])('the path in %j stays as it is', (comment) => {
  expect(linkGuidePaths(comment)).toBe(comment)
})

test('the description of ERR_REFUSED links to the reasons', () => {
  const page = collectPages([errorsPage]).pages.get(pathOf(errorsPage))
  expect(page).toMatch(/request had no effect.*\]\([^)]*#[\w-]*reasons[\w-]*\)/)
})
