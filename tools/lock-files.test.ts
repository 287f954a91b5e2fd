import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

interface LockedPackage {
  readonly hasInstallScript?: boolean
  readonly resolved?: string
  readonly link?: boolean
}

/** Returns the paths of the matching packages in the lock file of `folder`. */
function find(folder: string, matches: (locked: LockedPackage) => boolean): string[] {
  const text = readFileSync(new URL(`../${folder}/package-lock.json`, import.meta.url), 'utf8')
  const { packages } = JSON.parse(text) as { packages: Record<string, LockedPackage> }
  return Object.entries(packages).flatMap(([path, locked]) => (matches(locked) ? [path] : []))
}

test('the root install runs no script that compiles or downloads', () => {
  // The script of esbuild verifies a binary that comes from the registry. fsevents ships its binary, for
  // macOS only.
  const harmless = new Set(['node_modules/esbuild', 'node_modules/fsevents'])
  const scripted = find('.', ({ hasInstallScript }) => hasInstallScript === true)
  expect(scripted.filter((path) => !harmless.has(path))).toEqual([])
})

test.each(['.', 'examples/custom-storage', 'examples/sqlite', 'tools/docs'])(
  'the lock file in %s records no download addresses, so that it works with any registry',
  (folder) => {
    expect(find(folder, ({ resolved, link }) => resolved !== undefined && link !== true)).toEqual([])
  },
)
