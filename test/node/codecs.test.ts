import { deepStrictEqual } from 'node:assert'
import { runInNewContext } from 'node:vm'
import fc from 'fast-check'
import { jsonCodec } from 'quorate/cluster'
import { expect, test } from 'vitest'

const codec = jsonCodec<unknown>()
const roundTrip = (value: unknown): unknown => codec.decode(codec.encode(value))

const text = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.constantFrom('!', '__proto__', 'constructor', 'toJSON', '\ud800', '\ufeff'),
)
const { value: supported } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(undefined, null, true, NaN, -0, Infinity),
    fc.oneof(text, fc.double(), fc.bigInt(), fc.date({ noInvalidDate: true }), fc.uint8Array()),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    fc.array(tie('value')),
    fc.array(tie('value')).map((items) => new Set(items)),
    fc.array(fc.tuple(tie('value'), tie('value'))).map((entries) => new Map(entries)),
    fc.array(fc.tuple(text, tie('value'))).map((entries) => Object.fromEntries(entries)),
    fc
      .tuple(text, tie('value'))
      .map(([message, cause]) => Object.assign(new TypeError(message, { cause }), { code: 1 })),
  ),
}))

test('supported values round-trip', () => {
  fc.assert(
    fc.property(supported, (value) => deepStrictEqual(roundTrip(value), value)),
    { numRuns: 300 },
  )
})

test('any other value either round-trips or is rejected', () => {
  const anything = fc.anything({
    withBoxedValues: true,
    withTypedArray: true,
    withMap: true,
    withSet: true,
    maxDepth: 2,
  })
  fc.assert(
    fc.property(anything, (value) => {
      let bytes: Uint8Array
      try {
        bytes = codec.encode(value)
      } catch (error) {
        expect(error).toMatchObject({ name: 'UsageError' })
        return
      }
      deepStrictEqual(codec.decode(bytes), value)
    }),
  )
})

test('JSON values are encoded as plain JSON', () => {
  expect(Buffer.from(codec.encode({ a: [1, 'é', null] })).toString()).toBe('{"a":[1,"é",null]}')
})

test('preserves an invalid date, a large byte array and values from another realm', () => {
  expect((roundTrip(new Date(NaN)) as Date).getTime()).toBeNaN()
  const bytes = Uint8Array.from({ length: 200_000 }, (_, i) => i)
  deepStrictEqual(roundTrip(bytes), bytes)
  deepStrictEqual(roundTrip(runInNewContext('({ a: new Map([[1, [2]]]) })')), { a: new Map([[1, [2]]]) })
})

const circular: Record<string, unknown> = {}
circular['self'] = circular

test.each<[string, unknown]>([
  ['a function at `a.0`', { a: [() => {}] }],
  ['a function at `toJSON`', { toJSON: () => 1 }],
  ['a symbol', Symbol('s')],
  ['a symbol key at `a`', { a: { [Symbol('s')]: 1 } }],
  ['an array with holes or named properties', /a/.exec('a')],
  ['an instance of URL at `link`', { link: new URL('https://example.com') }],
  ['an instance of Float64Array', new Float64Array(1)],
  ['an instance of RegExp at `0.1`', new Map([[1, /x/]])],
  ['an instance of Money', new (class Money extends Map {})()],
  ['a circular or too deeply nested value at `self.self', circular],
])('rejects %s', (problem, value) => {
  expect(() => codec.encode(value)).toThrow(`cannot encode ${problem}`)
})
