import * as fc from 'fast-check'
import { OutcomeUnknownError, RefusedError } from 'quorate'
import { expect, test } from 'vitest'
import type { Outcome } from '../../src/node/applier.ts'
import {
  decodeProposals,
  decodeProposed,
  encodeProposals,
  mostProposals,
  putDone,
  putError,
} from '../../src/node/batch-question.ts'
import { ByteReader, ByteWriter } from '../../src/codec/bytes.ts'
import { bytesCodec } from '../../src/node/codecs.ts'
import { sealCommand } from '../../src/node/envelope.ts'

const bytes = fc.uint8Array({ maxLength: 200 })
const index = fc.maxSafeNat()

test('the proposals of a question are those that were put in, in their order', () => {
  fc.assert(
    fc.property(fc.array(bytes, { maxLength: mostProposals }), (commands) => {
      const list = commands.map((command) => sealCommand(command, null))
      const reader = new ByteReader(encodeProposals(list.map((data) => ({ data }))), RangeError)
      expect(reader.uvarint()).toBe(0)
      expect(decodeProposals(reader)).toEqual(list)
    }),
  )
})

test.each([
  ['nothing', [0, 0]],
  ['a kind that there is not', [0, 1, 9]],
  ['half a session', [0, 2, 1, 5]],
  [
    'more than belong into one question',
    [0, ...Array.from({ length: mostProposals + 1 }, () => [1, 0]).flat()],
  ],
])('a proposal that is %s does not get into any log, where it would stop all who read it', (_, question) => {
  const reader = new ByteReader(Uint8Array.from(question), RangeError)
  reader.uvarint()
  expect(() => decodeProposals(reader)).toThrow(RangeError)
})

test('an answer says of each proposal what has come of it', () => {
  const outcome = fc.oneof(
    bytes.map((result): Outcome<Uint8Array> => ({ type: 'result', result })),
    fc.constant<Outcome<Uint8Array>>({ type: 'session-expired' }),
    fc.constant<Outcome<Uint8Array>>({ type: 'nothing' }),
  )
  fc.assert(
    fc.property(fc.array(fc.tuple(outcome, index, fc.nat())), (list) => {
      const writer = new ByteWriter()
      for (const [what, at, term] of list)
        putDone(writer, { outcome: what, index: at, term }, bytesCodec, Infinity)
      const answers = decodeProposed(writer.view(), 2)
      expect(
        answers.map((answer) => !(answer instanceof Error) && [answer.outcome, answer.index, answer.term]),
      ).toEqual(list)
    }),
  )
})

test('refusals stay refusals, and whatever else went wrong is an unknown outcome', () => {
  const writer = new ByteWriter()
  putError(writer, new RefusedError('overloaded', 'Too much', 3))
  putError(writer, new Error('anything'))
  const [refused, unknown] = decodeProposed(writer.view(), 2)
  expect(refused).toMatchObject({ reason: 'overloaded', leader: 3 })
  expect(unknown).toBeInstanceOf(OutcomeUnknownError)
})

test('bytes that are no answer are an error of one kind, and take no memory', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (hostile) => {
      try {
        expect(decodeProposed(hostile, 2).length).toBeLessThanOrEqual(hostile.length)
      } catch (error) {
        // A text that is no UTF-8 is a TypeError of the decoder.
        expect(error instanceof RangeError || error instanceof TypeError).toBe(true)
      }
    }),
  )
})

test('of results that do not all fit into one answer the first are told, and nobody knows of the others', () => {
  const writer = new ByteWriter()
  for (let at = 1; at <= 3; at++)
    putDone(
      writer,
      { outcome: { type: 'result', result: new Uint8Array(100) }, index: at, term: 1 },
      bytesCodec,
      250,
    )
  const [first, second, third] = decodeProposed(writer.view(), 2)
  expect([first, second]).toMatchObject([{ index: 1 }, { index: 2 }])
  expect(third).toBeInstanceOf(OutcomeUnknownError)
})
