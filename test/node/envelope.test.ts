import fc from 'fast-check'
import { expect, test } from 'vitest'
import { decodeEnvelope, encodeEnvelope, type Envelope } from '../../src/node/state/envelope.ts'

const plain = { noNullPrototype: true }
const id = fc.maxSafeNat()
const requestId = fc.record({ session: id, sequence: id, acknowledged: id }, plain)
const operation = fc.oneof(
  fc.record({
    type: fc.constant('command'),
    requestId: fc.option(requestId),
    idempotencyKey: fc.constant(null),
    command: fc.uint8Array({ maxLength: 3000, size: 'max' }),
    version: fc.integer({ min: 1, max: 3 }),
  }),
  fc.record({
    type: fc.constant('command'),
    requestId: fc.constant(null),
    idempotencyKey: fc.string(),
    command: fc.uint8Array(),
    version: id,
  }),
  fc.record({ type: fc.constant('requestChecksums') }),
  fc.record({ type: fc.constant('reportChecksum'), node: id, index: id, checksum: fc.string(), version: id }),
  fc.record({ type: fc.constant('activateVersion'), version: id, confIndex: fc.option(id) }),
  fc.record({ type: fc.constant('initialState'), state: fc.uint8Array() }),
  fc.record({ type: fc.constant('openSession') }),
  fc.record({ type: fc.constant('closeSession'), session: id }),
  fc.record({ type: fc.constant('admit'), node: id, storageId: id }),
)
const envelope: fc.Arbitrary<Envelope> = fc.record({ incarnation: id, proposal: id, operation })

test('envelopes round-trip, although they share buffers', () => {
  fc.assert(
    fc.property(fc.array(envelope), (envelopes) => {
      const encoded = envelopes.map((each) => encodeEnvelope(each))
      expect(encoded.map((data) => decodeEnvelope(data))).toEqual(envelopes)
    }),
    { numRuns: 30 },
  )
})

test.each([[[]], [[1, 1]], [[1, 1, 99]], [[1, 1, 1, 1]]])('rejects the malformed entry %j', (bytes) => {
  expect(() => decodeEnvelope(Uint8Array.of(0, 0, 0, 0, 0, 0, ...bytes))).toThrow(RangeError)
})
