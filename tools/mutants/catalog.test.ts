import { existsSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { mutants, suiteMutants } from './catalog.ts'
import { mutate, InvalidMutantError } from './inject.ts'

const root = new URL('../../', import.meta.url)

test.each(mutants)('mutant $id matches its source file exactly once', (mutant) => {
  const source = readFileSync(new URL(mutant.file, root), 'utf8')
  expect(mutate(source, mutant)).not.toBe(source)
})

test('mutant ids are unique', () => {
  expect(new Set(mutants.map(({ id }) => id)).size).toBe(mutants.length)
})

test('every suite that a mutant names exists', () => {
  const paths = suiteMutants.flatMap(({ suites }) => suites)
  expect(paths.filter((path) => !existsSync(new URL(path, root)))).toEqual([])
})

test('mutate rejects a pattern with no match or several matches', () => {
  const mutant = { id: 'X', description: '', file: 'x.ts', find: 'foo', replace: '' }
  expect(() => mutate('bar', mutant)).toThrow(InvalidMutantError)
  expect(() => mutate('foo foo', mutant)).toThrow('expected one match in x.ts, found 2')
})
