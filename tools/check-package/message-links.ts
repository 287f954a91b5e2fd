/** Checks the pages that errors and warnings name, such as `quorate-raft/docs/guide/locks.md#leases`. */

import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { parseMarkdown } from '../docs/links.ts'
import type { Project } from './project.ts'

/** Each such path must lead from `node_modules` to a page of the installed package, and to its heading. */
export function checkMessageLinks({ folder, files }: Project): void {
  const modules = join(folder, 'node_modules')

  // Minifying removes the comments, which may name pages that only the repository has.
  const links = files
    .filter((file) => /^dist\/.+\.js$/.test(file))
    .map((file) => transformSync(readFileSync(join(modules, 'quorate-raft', file)), { minify: true }).code)
    .flatMap((code) => code.match(/[\w/-]+\.md\b(#[\w-]+)?/g) ?? [])
  assert.ok(links.length > 0, 'no message names a page')

  const brokenLinks = links.filter((link) => {
    const [page = '', anchor] = link.split('#')
    const path = join(modules, page)
    if (!existsSync(path)) return true
    return anchor !== undefined && !parseMarkdown(readFileSync(path, 'utf8')).anchors.has(anchor)
  })
  assert.deepEqual(brokenLinks, [], `the package lacks what these messages name: ${brokenLinks.join(', ')}`)
}
