/**
 * Finds broken relative links and anchors, in HTML and in Markdown as GitHub renders it. A link to the
 * reader's own machine counts as broken, because it works only while some program is running there. Other
 * external links are not checked.
 */

import { existsSync, readFileSync } from 'node:fs'
import { dirname, extname, join, relative } from 'node:path'

interface Parsed {
  readonly links: readonly string[]
  readonly anchors: ReadonlySet<string>
}

const localAddress = /^https?:\/\/(localhost|127(\.\d+){3}|0\.0\.0\.0|\[::1\])([:/#?]|$)/

/**
 * Returns a line for each broken link in `files`, which are relative to `root`. A site serves `root` at the
 * path `base`.
 */
export function findBrokenLinks(root: string, files: readonly string[], base?: string): string[] {
  const parsed = new Map(
    files.map((file) => {
      const text = readFileSync(join(root, file), 'utf8')
      return [join(file), extname(file) === '.md' ? parseMarkdown(text) : parseHtml(text)]
    }),
  )
  return [...parsed].flatMap(([file, { links }]) =>
    [...new Set(links)].flatMap((link) => {
      if (localAddress.test(link)) return [`${file}: ${link}: a local address`]
      if (/^[a-z]+:/.test(link)) return []
      const [path = '', anchor = ''] = decodeURI(link).split('#')
      const target = resolve(file, path, base)
      if (target.startsWith('..') || !existsSync(join(root, target)))
        return [`${file}: ${link}: no such file`]
      // The visualizer has routes in its fragment, such as `#lesson=election`.
      const hasAnchor = /^$|=/.test(anchor) || (parsed.get(target)?.anchors.has(anchor) ?? true)
      return hasAnchor ? [] : [`${file}: ${link}: no such anchor`]
    }),
  )
}

/** Returns the anchor that GitHub gives a heading. */
export function slugify(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}_ -]/gu, '')
    .replaceAll(' ', '-')
}

function resolve(file: string, path: string, base: string | undefined): string {
  if (path === '') return file
  if (!path.startsWith('/')) return join(dirname(file), path)
  return base === undefined ? '..' : relative(base, path.replace(/\/$/, '/index.html'))
}

function parseHtml(text: string): Parsed {
  const tags = captures(text, /<([a-z][^<>]*)>/g).join('\n')
  return {
    links: captures(tags, / (?:href|src)="([^"]*)"/g),
    anchors: new Set(captures(tags, / id="([^"]*)"/g)),
  }
}

export function parseMarkdown(text: string): Parsed {
  const prose = text.replaceAll(/^ *```.*?^ *```$/gms, '')
  const anchors = new Set<string>()
  for (const heading of captures(prose, /^#+ (.+)/gm)) {
    const slug = slugify(heading)
    let anchor = slug
    for (let repeats = 1; anchors.has(anchor); repeats++) anchor = `${slug}-${repeats}`
    anchors.add(anchor)
  }
  const outsideCode = prose.replaceAll(/`[^`\n]*`/g, '')
  // GitHub also turns a bare URL into a link.
  const urls = captures(outsideCode, /(https?:\/\/[^\s)>"]+)/g)
  return { links: [...captures(outsideCode, /\]\(([^)\s]+)\)/g), ...urls], anchors }
}

function captures(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, capture = '']) => capture)
}
