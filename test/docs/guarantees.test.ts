import { expect, test } from 'vitest'
import { readSource } from '../../tools/support/repository.ts'

test('the tests that the guarantees name exist', () => {
  const page = readSource('docs/guide/guarantees.md')
  const citations = [...page.matchAll(/`(\S+\.test\.ts)`,\s+"(.+?)"/g)]
  expect(citations).toHaveLength(page.match(/\.test\.ts/g)!.length)
  const missing = citations.filter(([, file, title]) => !readSource(file!).includes(title!))
  expect(missing.map(([citation]) => citation)).toEqual([])
})
