/** A temporary project with every snippet as a file, and with a build of `quorate` in its node_modules. */

import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { buildSync } from 'esbuild'
import { afterAll, beforeAll } from 'vitest'
import { readSource, repository } from './repository.ts'
import { snippets } from './snippets.ts'

/** Creates the project for the tests of the current file, and returns its directory. */
export function useProject(edit: (code: string) => string = (code) => code): string {
  const root = mkdtempSync(join(tmpdir(), 'quorate-docs-'))
  const project = join(root, 'project')
  const write = (file: string, content: string): void => {
    mkdirSync(dirname(join(project, file)), { recursive: true })
    writeFileSync(join(project, file), content, { flag: 'wx' })
  }
  afterAll(() => rmSync(root, { recursive: true }))
  beforeAll(() => {
    symlinkSync(join(repository, 'node_modules'), join(root, 'node_modules'), 'junction')
    for (const { file, code } of snippets) write(file, edit(code))
    write('package.json', JSON.stringify({ type: 'module' }))

    const paths = [...readSource('tsconfig.json').matchAll(/"quorate(.*)": \["(.+)"\]/g)]
    const entryPoints = paths.map(([, path, source = '']) => ({ in: source, out: `.${path}/index` }))
    const outdir = join(project, 'node_modules/quorate')
    const options = {
      bundle: true,
      splitting: true,
      format: 'esm',
      platform: 'node',
      target: 'node20',
    } as const
    buildSync({ ...options, absWorkingDir: repository, entryPoints, outdir, packages: 'external' })
    const exports = { '.': './index.js', './*': './*/index.js' }
    write('node_modules/quorate/package.json', JSON.stringify({ type: 'module', exports }))
  })
  return project
}

/** Returns the arguments of `node` that run a snippet as the docs say: JavaScript directly, and TypeScript with tsx. */
export function nodeArguments(file: string): string[] {
  return file.endsWith('.ts') ? ['--import', 'tsx', file] : [file]
}
