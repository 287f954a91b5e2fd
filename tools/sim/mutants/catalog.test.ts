import { existsSync } from 'node:fs'
import { expect, test } from 'vitest'
import { mutants, suiteMutants } from './catalog.ts'
import { mutate, InvalidMutantError, readSource } from './inject.ts'
import { withSwitches } from './schemata.ts'

const root = new URL('../../../', import.meta.url)

test.each(mutants)('mutant $id matches its source file exactly once', (mutant) => {
  const source = readSource(mutant.file)
  expect(mutate(source, mutant)).not.toBe(source)
})

test('every mutant for a simulator can be switched on at run time', () => {
  for (const mutant of mutants.filter((one) => !('suites' in one)))
    expect(withSwitches(readSource(mutant.file), [mutant])).toContain(`'${mutant.id}'`)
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
