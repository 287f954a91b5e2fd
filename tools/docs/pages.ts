/** Adds the files of the repository to a TypeDoc project as pages, so that a link works on the site as it does in a clone. */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { extname, posix, relative, resolve } from 'node:path'
import {
  type Application,
  DocumentReflection,
  MinimalSourceFile,
  normalizePath,
  type ProjectReflection,
} from 'typedoc'

const images = new Set(['.png', '.svg'])
const languages: Readonly<Record<string, string>> = { '.ts': 'ts', '.yaml': 'yaml', '.yml': 'yaml' }

export class Page extends DocumentReflection {
  /** The file or directory, relative to the repository. */
  readonly path: string

  constructor(path: string, project: ProjectReflection, app: Application) {
    const text = toMarkdown(path)
    const title = /^# (.+)/m.exec(text)?.[1]?.replaceAll('`', '') ?? path
    const file = isDirectory(path) ? resolve(path, 'README.md') : resolve(path)
    const source = new MinimalSourceFile(text, normalizePath(file))
    super(title, project, app.converter.parseRawComment(source, project.files).content, {})
    this.path = path
  }

  /** Whether the page shows a source file or a directory, rather than prose. */
  get isSource(): boolean {
    return extname(this.path) !== '.md'
  }
}

/** Adds a page for each of `paths`, and for every file or directory that a page links to, except images. */
export function addPages(app: Application, project: ProjectReflection, paths: readonly string[]): Page[] {
  const pages: Page[] = []
  // TypeDoc reports the links to missing files.
  const linked = (): string[] =>
    [...project.files.getMediaPaths()]
      .filter((file) => existsSync(file) && !images.has(extname(file)))
      .map((file) => normalizePath(relative('.', file)))

  for (let batch = paths; batch.length > 0; batch = linked()) {
    for (const target of batch) {
      const readme = posix.join(target, 'README.md')
      const path = isDirectory(target) && existsSync(readme) ? readme : target
      let page = pages.find((other) => other.path === path)
      if (page === undefined) {
        page = new Page(path, project, app)
        project.addChild(page)
        project.registerReflection(page, undefined, normalizePath(resolve(path)))
        pages.push(page)
      }
      project.files.registerReflectionPath(normalizePath(resolve(target)), page)
    }
  }
  return pages
}

function toMarkdown(path: string): string {
  if (isDirectory(path)) {
    const files = readdirSync(path, { withFileTypes: true }).filter((entry) => entry.isFile())
    return `# ${path}\n\n${files.map(({ name }) => `- [${name}](./${name})\n`).join('')}`
  }
  const text = readFileSync(path, 'utf8')
  if (extname(path) === '.md') return text
  // Highlighting takes most of the build time, so it is limited to the code that readers copy.
  const language = path.startsWith('examples/') ? languages[extname(path)] : undefined
  const fence = '`'.repeat(8)
  return `# ${path}\n\n${fence}${language ?? 'text'}\n${text.trimEnd()}\n${fence}\n`
}

function isDirectory(path: string): boolean {
  return statSync(path).isDirectory()
}
