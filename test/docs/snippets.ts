/**
 * Extracts the code blocks of the Markdown files and of the doc comments in src. docs/CONTRIBUTING.md
 * has the rules.
 */

import { posix } from 'node:path'
import { readSource, repositoryFiles } from '../../tools/support/repository.ts'

export interface Snippet {
  /** The file and line of the block. */
  readonly location: string
  /**
   * The file to write it to: beside its page, and with the name in its first line if it has one, as in
   * `// server.ts`.
   */
  readonly file: string
  readonly code: string
  /** The `text` block that directly follows it, if there is one. */
  readonly output: string | undefined
}

const block = /^( *)```(ts|js)\n(.*?)^\1```$(?:\s*^\1```text\n(.*?)^\1```$)?/gms

/** Returns a Markdown file, or a source file without the margin of its doc comments. */
function readPage(page: string): string {
  const source = readSource(page)
  return page.endsWith('.md') ? source : source.replaceAll(/^ *\* ?/gm, '')
}

const blocks: readonly Snippet[] = repositoryFiles('*.md', 'src/*.ts', ':!test/package/api-report').flatMap(
  (page) => {
    const text = readPage(page)
    return [...text.matchAll(block)].map(({ index, 2: language, 3: code = '', 4: output }) => {
      const line = text.slice(0, index).split('\n').length
      const name =
        /^\/\/ ([\w./-]+\.m?[jt]s)\n/.exec(code)?.[1] ?? `${posix.basename(page)}-${line}.${language}`
      return { location: `${page}:${line}`, file: posix.join(posix.dirname(page), name), code, output }
    })
  },
)

const excerptHeader = /^\/\/ From (\S+)\n/

export const snippets: readonly Snippet[] = blocks.filter(({ code }) => !excerptHeader.test(code))

/** The example programs that a reader of the guides copies beside the code blocks of those guides. */
export const copiedPrograms: readonly Pick<Snippet, 'file' | 'code'>[] = repositoryFiles(
  'examples/custom-storage/sqlite-storage.ts',
  'examples/raw-node/*.ts',
  'examples/raft-node/*.ts',
  'examples/rollout/*.ts',
  'examples/shop/settings.mjs',
  'examples/shop/web.mjs',
).map((source) => ({ file: `docs/guide/${posix.basename(source)}`, code: readSource(source) }))

/** Returns the code block or the copied program that has this name in the guides. */
export function guideProgram(name: string): string {
  const program = [...snippets, ...copiedPrograms].find(({ file }) => file === `docs/guide/${name}`)
  if (program === undefined) throw new Error(`The guides have no ${name}`)
  return program.code
}

/** The blocks that quote a part of the file `source`. */
export const excerpts = blocks.flatMap(({ location, code }) => {
  const source = excerptHeader.exec(code)?.[1]
  return source === undefined ? [] : [{ location, source, code: code.replace(excerptHeader, '') }]
})
