import { OptionsError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { assertPositive, checkMethods, assertInteger, withDefaults } from '../../src/core/check-option.ts'
import { catchError } from '../support/refusal.ts'

interface Given {
  readonly id: number
  readonly limit?: number | undefined
  readonly isLoud?: boolean | undefined
  readonly log?: (() => void) | undefined
}
const log = (): void => {}
const defaults = () => ({ id: undefined, limit: 5, isLoud: false, log })
type Defaults = ReturnType<typeof defaults>

const said = (act: () => unknown): string => catchError(act).message

describe('options', () => {
  test('that are left out have their defaults, also if that is said by undefined', () => {
    expect(withDefaults<Given, Defaults>({ id: 1, limit: undefined }, defaults)).toEqual({
      ...defaults(),
      id: 1,
    })
  })

  test('that do not exist are refused, with all that do', () => {
    const given = { id: 1, limt: 3 }
    expect(said(() => withDefaults(given, defaults as never))).toMatch(
      /one of id, limit, isLoud, log.*no option `limt`/,
    )
  })

  test.each([
    ['isLoud', 'yes', /`isLoud` to be true or false, got "yes"/],
    ['log', true, /`log` to be a function, got true/],
    ['limit', null, /`limit` to be a value, got null.*Leave it out/],
  ])('a wrong %s is refused: %o', (name, value, message) => {
    const act = (): unknown => withDefaults({ id: 1, [name]: value }, defaults as never)
    expect(act).toThrow(OptionsError)
    expect(act).toThrow(message)
  })

  test('that must be given are named where there are none at all', () => {
    expect(said(() => withDefaults<Given, Defaults>(null as never, defaults))).toMatch(
      /an object, got null.*at least { id }/,
    )
  })
})

test('numbers are refused with the least they may be', () => {
  expect(() => assertInteger('limit', 1, 1)).not.toThrow()
  expect(said(() => assertInteger('limit', 0, 1, 'Try one'))).toMatch(/a safe integer >= 1, got 0.*Try one/)
  expect(() => assertPositive('limit', Infinity)).not.toThrow()
  for (const value of [0, NaN, '5'])
    expect(said(() => assertPositive('limit', value))).toMatch(/a number > 0/)
})

test('an object is refused with the method that it lacks', () => {
  expect(() => checkMethods('disk', { read: log }, ['read'])).not.toThrow()
  expect(said(() => checkMethods('disk', { read: log }, ['read', 'write']))).toMatch(
    /method write\(\).*Give it write\(\)/,
  )
  expect(said(() => checkMethods('disk', undefined, ['read']))).toMatch(
    /`disk` to be an object with a method read/,
  )
})
