/** The links that only the site has. */

import { expect, test } from 'vitest'
import { linkNames, linkTargets } from '../../tools/docs/api-links.ts'
import { collectPages, pathOf } from '../../tools/docs/pages.ts'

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
