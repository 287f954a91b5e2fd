/** Converts the files of the repository to pages, so that a link works on the site as it does in a clone. */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { extname, posix } from 'node:path'
import { errorsPage, withErrorSections } from './errors.ts'
import { lessons } from './lessons.ts'
import { slugify } from './links.ts'

/** The Markdown of pages by their paths on the site, such as `/guide/locks.md`. */
export type Pages = Map<string, string>

/** Matches code first, so that a replacement can leave it unchanged. */
const linkOutsideCode = /^ *```[^]*?^ *```$|`[^`\n]*`|!\[[^\]]*\]\(([^)]+\.svg)\)|\]\(([^)\s]+)\)/gm

/** This page has a section for each lesson of the visualizer, with the lesson's title as its heading. */
export const lessonsPage = 'docs/guide/concepts.md'

/** Returns the path on the site of a file or a directory of the repository. */
export function pathOf(file: string): string {
  if (file === 'README.md') return '/guide/overview.md'
  if (extname(file) === '.md')
    return `/${file
      .replace(/^docs\//, '')
      .replace('README', 'index')
      .toLowerCase()}`
  if (extname(file) === '.png') return `/${file}`
  // A page for each source file would double the build time, so only the code that readers copy gets one.
  const isPage = /^examples\/(?!.*\/test\/)/.test(file) || statSync(file).isDirectory()
  return `/source/${file}.${isPage ? 'md' : 'txt'}`
}

/** Returns a page or an asset for each of `files`, and for everything that a page links to. */
export function collectPages(files: readonly string[]): {
  pages: Pages
  assets: Map<string, Buffer | string>
} {
  const pages: Pages = new Map()
  const assets = new Map<string, Buffer | string>()
  // Iterating over a set includes the values that are added meanwhile.
  const queue = new Set(files)
  for (const file of queue) {
    const path = pathOf(file)
    if (path.endsWith('.md')) pages.set(path, convert(file, queue))
    // The byte order mark tells a browser the encoding.
    else assets.set(path, path.endsWith('.txt') ? `\uFEFF${readFileSync(file, 'utf8')}` : readFileSync(file))
  }
  return { pages, assets }
}

function convert(file: string, linked: Set<string>): string {
  const isDirectory = statSync(file).isDirectory()
  if (!isDirectory && extname(file) !== '.md') return sourcePage(file)
  const resolve = (path: string): string => posix.join(isDirectory ? file : posix.dirname(file), path)
  const text = isDirectory ? directoryPage(file) : readFileSync(file, 'utf8')
  const converted = withRepositoryLinks(text, resolve('.')).replaceAll(
    linkOutsideCode,
    (match, diagram?: string, link?: string) => {
      if (diagram !== undefined) return inlineDiagram(resolve(diagram))
      if (link === undefined || /^[a-z]+:/.test(link)) return match
      if (link.startsWith('#'))
        return `]${(file === lessonsPage ? lessonLink(file, link.slice(1)) : null) ?? `(${link})`}`
      const [path = '', anchor = ''] = link.split(/(?=#)/)
      const readme = resolve(`${path}/README.md`)
      const target = existsSync(readme) ? readme : resolve(path)
      linked.add(target)
      const lesson = target === lessonsPage ? lessonLink(file, anchor.slice(1)) : null
      return `]${lesson ?? `(${pathOf(target)}${anchor})`}`
    },
  )
  if (file === errorsPage) return linkGuidePaths(withErrorSections(converted))
  return file === lessonsPage ? addLessonLinks(converted) : converted
}

/** The package lacks some pages, so its own pages name them without a link. The site has them all. */
function withRepositoryLinks(text: string, directory: string): string {
  return text.replaceAll(
    /`([\w/.-]+\.md)(#[\w-]+)?`\s+in\s+the\s+repository/g,
    (_, file: string, anchor: string | undefined) =>
      `[${titleOf(readFileSync(file, 'utf8'))}](${posix.relative(directory, file)}${anchor ?? ''})`,
  )
}

/**
 * A doc comment cannot link to a guide, so it gives the path, with or without an anchor, backticks and the name
 * of the package. Turns each such path outside code and links into a link, whose text is the heading.
 */
export function linkGuidePaths(text: string): string {
  const pathOrSkipped =
    /(?<![\w/])(`?)(?:quorate-raft\/)?(docs\/[\w/-]+\.md)(?:#([\w\\-]+))?\1|^ *```[^]*?^ *```$|`[^`\n]*`|\[[^\]]*\]\([^)]*\)/gm
  return text.replaceAll(pathOrSkipped, (match, _backtick, file?: string, escapedAnchor?: string) => {
    if (file === undefined) return match
    const page = readFileSync(file, 'utf8')
    if (escapedAnchor === undefined) return `[${titleOf(page)}](${pathOf(file)})`

    // TypeDoc escapes underscores.
    const anchor = escapedAnchor.replaceAll('\\', '')
    const heading = page.match(/(?<=^#+ ).+/gm)?.find((one) => slugify(one) === anchor)
    return `[${heading ?? titleOf(page)}](${pathOf(file)}#${anchor})`
  })
}

/**
 * Returns the destination of a link from `file` to the lesson whose section has this anchor, or null if there
 * is none.
 */
function lessonLink(file: string, anchor: string): string | null {
  const lesson = lessons.find(({ title }) => slugify(title) === anchor)
  if (lesson === undefined) return null
  // The target attribute bypasses the router of the site. The router then does not add the base path, so the
  // path is relative.
  const visualizer = posix.relative(posix.dirname(pathOf(file)), '/visualizer/index.html')
  return `(${visualizer}#lesson=${lesson.name}){target=_self}`
}

/** Ends the summary of each lesson with a link that runs it. */
function addLessonLinks(text: string): string {
  return text.replaceAll(/^### (.+)\n\n(?:.+\n)+/gm, (section, heading: string) => {
    const lesson = lessonLink(lessonsPage, slugify(heading))
    return lesson === null ? section : `${section}[Run the lesson]${lesson}.\n`
  })
}

/**
 * An inline diagram has the font and the colors of the site. Vue would reject its style element in a
 * template.
 */
function inlineDiagram(file: string): string {
  return `<figure v-html="decodeURI(\`${encodeURI(readFileSync(file, 'utf8'))}\`)"></figure>`
}

function directoryPage(directory: string): string {
  const files = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile())
  return `# ${directory}\n\n${files.map(({ name }) => `- [${name}](${name})\n`).join('')}`
}

function sourcePage(file: string): string {
  const language = /\.(ts|yaml)$/.exec(file)?.[1] ?? 'text'
  const fence = '`'.repeat(8)
  const code = `${fence}${language}\n${readFileSync(file, 'utf8').trimEnd()}\n${fence}`
  return `---\npageClass: source\nsearch: false\nsidebar: false\naside: false\nprev: false\nnext: false\n---\n# ${file}\n\n${code}\n`
}

export function titleOf(page: string): string {
  return (
    /^# (.+)/m
      .exec(page)?.[1]
      ?.replaceAll('`', '')
      .replace(/^quorate$/, 'Overview') ?? ''
  )
}
