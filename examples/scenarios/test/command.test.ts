import { describe, expect, test } from 'vitest'

import { type Command, CommandError, formatCommand, decodeCommand, encodeCommand } from '../command.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

describe('commands', () => {
  const commands: readonly (readonly [Command, string])[] = [
    [{ op: 'put', key: 'clé', value: '' }, 'put clé='],
    [{ op: 'delete', key: 'a' }, 'delete a'],
    [{ op: 'increment', key: 'a', by: -2 }, 'increment a by -2'],
    [{ op: 'append', text: 'CREATE TABLE users' }, '"CREATE TABLE users"'],
  ]

  test.each(commands)('round-trips and formats %j', (command, text) => {
    expect(decodeCommand(encodeCommand(command))).toEqual(command)
    expect(formatCommand(command)).toBe(text)
  })

  test.each([
    ['', 'malformed JSON'],
    ['{"op":"put"', 'malformed JSON'],
    ['\u0000', 'malformed JSON'],
    ['[]', 'expected an object'],
    ['null', 'expected an object'],
    ['{}', '`key` must be a non-empty string'],
    ['{"op":"put","key":""}', '`key` must be a non-empty string'],
    ['{"op":"put","key":"a"}', '`value` must be a string'],
    ['{"op":"put","key":"a","value":1}', '`value` must be a string'],
    ['{"op":"increment","key":"a","by":0.5}', '`by` must be an integer'],
    ['{"op":"append"}', '`text` must be a string'],
    ['{"op":"drop","key":"a"}', '`op` must be put, delete, increment or append'],
    ['{"key":"a"}', '`op` must be put, delete, increment or append'],
  ])('rejects %j', (text, reason) => {
    expect(() => decodeCommand(bytes(text))).toThrow(new CommandError(reason))
  })

  test('rejects invalid UTF-8', () => {
    expect(() => decodeCommand(Uint8Array.of(0xff, 0xfe))).toThrow('Invalid command: malformed JSON')
  })
})
