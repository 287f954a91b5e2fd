import { expect, test } from 'vitest'
import { formatHistory } from '../index.ts'
import { parseHistory } from '../parse.ts'
import { generate } from './generate.ts'

const first = { client: 1, key: 'x', kind: 'write', input: 'a', invoked: 0, returned: 5 }
const write = { ...first, client: 2 }
const read = { ...write, kind: 'read', input: undefined }

test('reads a history with a byte order mark and CRLF', () => {
  const history = generate()
  expect(parseHistory(`\uFEFF${formatHistory(history).replaceAll('\n', '\r\n')}`)).toEqual(history)
})

test.each([
  ['{"client":1,', /Invalid JSON, in \{"client":1,$/],
  [{ ...write, kind: 'increment' }, /kind: .*"increment"/],
  [{ ...write, retruned: 7 }, /Unrecognized key: "retruned"/],
  [{ ...write, input: undefined }, /input: Expected a string/],
  [{ ...write, invoked: 6 }, /`returned` is before `invoked`/],
  [{ ...write, failed: true, returned: null }, /`failed` requires `returned`/],
  [read, /`output` is required/],
  [{ ...read, output: 1, returned: null }, /`output` is required/],
  [{ ...first, invoked: 3 }, /client 1 invoked an operation at 3, but .*line 1.* returned at 5/],
  [{ ...first, invoked: -1, returned: null }, /client 1 invoked an operation at 0, but .* never returned/],
])('rejects %j, with the line number', (line, message) => {
  const text = `${JSON.stringify(first)}\n\n${typeof line === 'string' ? line : JSON.stringify(line)}`
  expect(() => parseHistory(text)).toThrow(message)
  expect(() => parseHistory(text)).toThrow('line 3')
})
