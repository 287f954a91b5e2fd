import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { runGettingStarted } from './getting-started.ts'
import { install, type Project, repository, run } from './install.ts'

/** Returns the TypeScript code blocks of a Markdown page. */
function blocks(page: string): string[] {
  const text = readFileSync(join(repository, page), 'utf8')
  return [...text.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, code = '']) => code)
}

const rawNodeExample = readFileSync(join(repository, 'examples/raw-node/index.ts'), 'utf8')
const expectedOutput =
  /^node 1 reads "hello", and node (\d) leads\nnode 2 reads "hello", and node \1 leads\nnode 3 reads "hello", and node \1 leads\n$/

describe('the packed tarball, in an empty project', () => {
  let project: Project

  beforeAll(() => {
    project = install()
  })
  afterAll(() => {
    project.remove()
  })

  function write(file: string, content: string): string {
    writeFileSync(join(project.folder, file), content)
    return file
  }

  /** Type-checks a file with strict options and returns the compiler's output. */
  function compile(file: string, types: readonly string[] = []): string {
    const compilerOptions = {
      strict: true,
      exactOptionalPropertyTypes: true,
      noUncheckedIndexedAccess: true,
      skipLibCheck: false,
      module: 'nodenext',
      target: 'es2022',
      lib: ['es2022', 'dom'],
      typeRoots: [join(repository, 'node_modules/@types')],
      types,
      noEmit: true,
    }
    write('tsconfig.json', JSON.stringify({ compilerOptions, files: [file] }))
    // Use TypeScript 6 once, and the much faster TypeScript 7 for everything else.
    const compiler = file.startsWith('raw-node') ? 'typescript' : 'ts7'
    return run(process.execPath, [join(repository, `node_modules/${compiler}/bin/tsc`)], project.folder)
  }

  test('includes a working quorate-wal command', () => {
    const program = `import { WalStorage } from 'quorate/wal'
      const log = await WalStorage.open({ directory: 'log', cluster: 'packed', node: 1, segmentSize: 8192 })
      await log.close()`
    run(process.execPath, [write('log.mjs', program)], project.folder)
    const installed = join(project.folder, 'node_modules/quorate')
    const { bin } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8')) as {
      bin: { 'quorate-wal': string }
    }
    expect(
      run(process.execPath, [join(installed, bin['quorate-wal']), 'inspect', 'log'], project.folder),
    ).toMatch(/packed.*\.wal/s)
  })

  test('runs the getting-started program through kills, a fourth member, and a backup and restore', async () => {
    const [source = ''] = blocks('docs/guide/getting-started.md')
    expect(source.trimEnd().split('\n').length).toBeLessThanOrEqual(25)
    await runGettingStarted(project.folder, source)
  }, 120_000)

  test('contains only the build output and top-level documents', () => {
    const others = project.files.filter((path) => !/^dist\/[\w-]+\.(js|js\.map|d\.ts)$/.test(path))
    expect(others.toSorted()).toEqual([
      'CHANGELOG.md',
      'LICENSE',
      'README.md',
      'bin/quorate-wal.js',
      'package.json',
    ])
    expect(project.files).toContain('dist/index.js')
    expect(project.files).toContain('dist/index.d.ts')
  })

  test('loads and type-checks every entry point', () => {
    const { exports } = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8')) as {
      exports: object
    }
    const program = Object.keys(exports)
      .filter((path) => path !== './package.json')
      .map((path, i) => `export * as entry${i} from 'quorate${path.slice(1)}'`)
      .join('\n')
    expect(program).toContain("'quorate/sim'")
    expect(run(process.execPath, [write('entries.mjs', program)], project.folder)).toBe('')
    expect(compile(write('entries.mts', program), ['node'])).toBe('')
  })

  test('runs the RawNode example with import', () => {
    const file = write('raw-node.mjs', rawNodeExample)
    expect(run(process.execPath, [file], project.folder)).toMatch(expectedOutput)
  })

  test('runs the RawNode example with require', () => {
    const file = write(
      'raw-node.cjs',
      rawNodeExample.replace(/^import (.*) from ('quorate')$/m, 'const $1 = require($2)'),
    )
    expect(readFileSync(join(project.folder, file), 'utf8')).toContain("require('quorate')")
    expect(run(process.execPath, ['--no-warnings', file], project.folder)).toMatch(expectedOutput)
  })

  test('exports the same classes to import and require', () => {
    const file = write(
      'identity.mjs',
      `import { createRequire } from 'node:module'
       import { RawNode } from 'quorate'
       console.log(createRequire(import.meta.url)('quorate').RawNode === RawNode)`,
    )
    expect(run(process.execPath, ['--no-warnings', file], project.folder)).toBe('true\n')
  })

  test('type-checks the RawNode example with strict options', () => {
    write('raw-node.ts', rawNodeExample)
    expect(compile('raw-node.ts')).toBe('')
  })

  test('type-checks in a CommonJS project', () => {
    write(
      'common.cts',
      `import { RawNode, MemStorage } from 'quorate'
       export const node: RawNode = new RawNode({ id: 1, storage: new MemStorage() })`,
    )
    expect(compile('common.cts')).toBe('')
  })

  test('type-checks the code in the RawNode guide', () => {
    const snippets = blocks('docs/guide/raw-node.md')
    expect(snippets.length).toBeGreaterThan(6)
    write('guide.ts', snippets.join('\n'))
    expect(compile('guide.ts')).toBe('')
  })

  test.each(['getting-started', 'state-machine', 'clients', 'membership', 'operations'])(
    'type-checks the code in the %s guide',
    (page) => {
      const snippets = blocks(`docs/guide/${page}.md`)
      expect(snippets).not.toEqual([])
      expect(compile(write(`${page}.mts`, snippets.join('\n')), ['node'])).toBe('')
    },
  )

  test('type-checks the Ready loop in the README', () => {
    const [, loop = ''] = blocks('README.md')
    expect(loop).toContain('raw.hasReady()')
    write(
      'loop.ts',
      `import type { Entry, PeerMessage, RawNode, Storage } from 'quorate'
       declare const raw: RawNode, storage: Storage
       declare const transport: { send(messages: readonly PeerMessage[]): void }
       declare function apply(entry: Entry): void
       ${loop}`,
    )
    expect(compile('loop.ts')).toBe('')
  })

  function bundleForBrowser(code: string): string {
    write('app.mjs', code)
    const { outputFiles } = buildSync({
      absWorkingDir: project.folder,
      entryPoints: ['app.mjs'],
      bundle: true,
      minify: true,
      platform: 'browser',
      format: 'esm',
      write: false,
    })
    return outputFiles[0]!.text
  }

  test.each(['quorate', 'quorate/codec', 'quorate/sim/raw-node'])('bundles %s for a browser', (entry) => {
    expect(bundleForBrowser(`export * from '${entry}'`)).toContain('export{')
  })

  test('tree-shakes RaftNode and eventemitter3 when only the core is imported', () => {
    const core = bundleForBrowser(`export { RawNode, MemStorage } from 'quorate'`)
    const full = bundleForBrowser(`export * from 'quorate'`)
    for (const marker of ['waitForLeader', 'removeAllListeners']) {
      expect(full).toContain(marker)
      expect(core).not.toContain(marker)
    }
    // A generous ceiling that catches accidental dependencies. `npm run bench -- size` reports the sizes.
    expect(gzipSync(core).length).toBeLessThan(48 * 1024)
  })
})
