import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { feedTypes, parseFeedLine } from '../../feed/format.ts'

test('classifies lines as known, unknown, newer or invalid', () => {
  expect(parseFeedLine('{"v":1,"type":"applied","node":1,"sequence":1,"at":1,"index":3}')).toMatchObject({
    kind: 'line',
    line: { type: 'applied', index: 3 },
  })
  expect(parseFeedLine('{"v":1,"type":"tea","node":1,"cups":2}')).toMatchObject({
    kind: 'unknown',
    type: 'tea',
    raw: { cups: 2 },
  })
  expect(parseFeedLine('{"v":1,"type":"constructor","node":1}').kind).toBe('unknown')
  expect(parseFeedLine('{"v":2,"type":"applied"}')).toMatchObject({ kind: 'newer', version: 2 })
  for (const text of ['', 'x', '1', 'null', '[]', '{}', '{"v":"1"}', '{"v":1}', '{"v":1,"type":"applied"}'])
    expect(parseFeedLine(text).kind).toBe('invalid')
})

test('the documentation has a valid example of every line type', () => {
  const text = readFileSync(new URL('../../feed/README.md', import.meta.url), 'utf8')
  const lines = [...text.matchAll(/^\{"v".*$/gm)].map(([line]) => parseFeedLine(line))
  expect(lines.filter(({ kind }) => kind !== 'line')).toEqual([])
  const shown = new Set(lines.map((read) => (read.kind === 'line' ? read.line.type : null)))
  for (const type of feedTypes) expect(shown).toContain(type)
})
