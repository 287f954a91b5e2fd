import { expect, test } from 'vitest'
import { readSource } from '../support/repository.ts'
import { prepareFiles, type Release } from './prepare.ts'

const candidate: Release = { owner: 'Owner', repository: 'Raft', version: '9.0.0-rc.1', date: '2030-01-02' }
const unreleased = { 'CHANGELOG.md': '## [Unreleased]\n' }
const pages = ['README.md', 'docs/guide/getting-started.md']

/**
 * Prepares the real files apart from `files`, so that a reworded page fails here instead of during a release.
 */
function prepare(changes: Partial<Release> = {}, files: Record<string, string> = unreleased) {
  return prepareFiles({ ...candidate, ...changes }, (file) => files[file] ?? readSource(file))
}

test('a release gets its links and its date', () => {
  const files = prepare()
  expect(JSON.parse(files['package.json']!)).toMatchObject({
    name: 'quorate-raft',
    homepage: 'https://owner.github.io/Raft/',
    repository: { url: 'git+https://github.com/Owner/Raft.git' },
    bugs: { url: 'https://github.com/Owner/Raft/issues' },
  })
  expect(files['README.md']).toContain('[The site](https://owner.github.io/Raft/)')
  expect(files['README.md']).toContain('git clone https://github.com/Owner/Raft.git && cd Raft\nnpm ci')
  expect(files['CHANGELOG.md']).toBe('## [9.0.0-rc.1] - 2030-01-02\n')
})

test.each(pages)('%s pins a candidate from `next`, and installs a stable release from `latest`', (page) => {
  const first = prepare()
  expect(first[page]).toContain('npm install --save-exact quorate-raft@next')
  expect(first[page]).not.toMatch(/not published|npm pack|\.tgz/i)
  const second = prepare({ version: '9.0.0' }, { ...first, ...unreleased })
  expect(second[page]).toContain('npm install quorate-raft')
  expect(second[page]).not.toMatch(/@next|--save-exact|release candidate/i)
})

test('the README states whether the version is a candidate or stable', () => {
  const readme = readSource('README.md')
  expect(readme.includes('This is an unreleased version.')).toBe(readme.includes('Not published yet'))
  expect(prepare()['README.md']).toContain('This is a release candidate.')
  expect(prepare({ version: '9.0.0' }, prepare())['README.md']).toContain('This is a stable release.')
})

test("the contributors' page names the owner's notes only while the package is unpublished", () => {
  const page = 'docs/CONTRIBUTING.md'
  const isUnpublished = readSource('README.md').includes('Not published yet')
  expect(readSource(page).includes('tools/release/first-release.md')).toBe(isUnpublished)
  expect(prepare()[page]).not.toContain('first-release')
})

test('a second run changes nothing, also on a later day', () => {
  const files = prepare()
  expect(prepare({ date: '2030-01-03' }, files)).toEqual(files)
})

test('a second run corrects the name of the repository', () => {
  expect(prepare({}, prepare({ owner: 'typo' }))).toEqual(prepare())
})

test("the site of the owner's Pages repository has no path", () => {
  expect(prepare({ repository: 'Owner.github.io' })['README.md']).toContain('(https://owner.github.io/)')
})

test('a new version needs a section in the changelog, and a new section needs a new version', () => {
  expect(() => prepare({ version: '9.0.1' }, prepare())).toThrow('under "## [Unreleased]"')
  const changelog = '## [Unreleased]\n\n## [9.0.0-rc.1] - 2030-01-02\n'
  expect(() => prepare({}, { 'CHANGELOG.md': changelog })).toThrow('Set a new version first')
})

test('an unchanged candidate can be promoted', () => {
  const stable = { version: '9.0.0', date: '2030-02-03' }
  const files = prepare(stable, prepare())
  expect(files['CHANGELOG.md']).toBe(
    '## [9.0.0] - 2030-02-03\n\nNo changes since 9.0.0-rc.1.\n\n## [9.0.0-rc.1] - 2030-01-02\n',
  )
  expect(prepare(stable, files)).toEqual(files)
})
