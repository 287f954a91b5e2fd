/** Links the names of types, functions and methods in the guides to their API pages. */

import { slugify } from './links.ts'
import type { Pages } from './pages.ts'

/** The variables that hold an instance of these classes throughout the guides. */
const variables: Readonly<Record<string, string>> = { RaftNode: 'node', RawNode: 'raw' }

/**
 * Returns the address of each name, such as `RaftNode`, `RaftNode.propose` or `node.propose`. A function with
 * a plain name, such as `map`, is omitted, because the word may mean something else.
 * @param paths - the page of each export
 */
export function linkTargets(paths: ReadonlyMap<string, string>, pages: Pages): Map<string, string> {
  const exports = [...paths].filter(([name]) => /[A-Z]/.test(name))
  const targets = new Map(exports)
  for (const [name, path] of exports)
    for (const [, member = ''] of (pages.get(path) ?? '').matchAll(/^### (\w+)(?:\(\))?\??$/gm))
      for (const owner of [name, variables[name] ?? name])
        targets.set(`${owner}.${member}`, `${path}#${slugify(member)}`)
  return targets
}

/** Links the first mention of each name on a page. */
export function linkNames(page: string, targets: ReadonlyMap<string, string>): string {
  const linked = new Set<string>()
  const skippedOrName = /^ *(`{3,})[^]*?^ *\1$|^[#<].*|\[[^\]]*\]|`([^`\n]*)`/gm
  return page.replaceAll(skippedOrName, (match, _fence, code: string | undefined) => {
    const target = targets.get(code?.replace(/\(.*\)$/, '') ?? '')
    if (target === undefined || linked.has(target)) return match
    linked.add(target)
    return `[${match}](${target})`
  })
}
