/**
 * The encoding of command results. Every result passes through it, so a first attempt and a retry that is answered from
 * the cache are indistinguishable.
 */

import { ByteReader, decodeText, encodeText, putVarint } from '../../codec/bytes.ts'
import { varintSize } from '../../core/entry-size.ts'
import { describeCause, describeValue } from '../../core/errors.ts'
import { isBytes } from '../../core/validate.ts'
import { jsonCodec } from '../api/codecs.ts'
import { CommandRejectedError, ResultCodecError } from '../api/errors.ts'
import type { Codec, Revision } from '../api/state-machine.ts'

export interface EncodedResult {
  readonly kind: (typeof kinds)[number]
  readonly bytes: Uint8Array
}

const kinds = ['value', 'codecFailure', 'rejection'] as const
const rejectionCodec =
  /* @__PURE__ */ jsonCodec<readonly [reason: string, message: string, details?: unknown]>()

/** A codec failure is not fatal: the state is correct, and a node that stopped would stop again at each restart. */
export function encodeValue(value: unknown, codec: Codec<unknown>): EncodedResult {
  let problem: string
  try {
    const bytes: unknown = codec.encode(value)
    if (isBytes(bytes)) return { kind: 'value', bytes }
    problem = `the codec returned ${describeValue(bytes)} instead of a Uint8Array`
  } catch (error) {
    problem = describeCause(error)
  }
  return { kind: 'codecFailure', bytes: encodeText(problem) }
}

export function encodeRejection({ reason, message, details }: CommandRejectedError): EncodedResult {
  try {
    return { kind: 'rejection', bytes: rejectionCodec.encode([reason, message, details]) }
  } catch (error) {
    const explained = `${message} (the details were dropped: ${describeCause(error)})`
    return { kind: 'rejection', bytes: rejectionCodec.encode([reason, explained]) }
  }
}

/** Returns the value, or the error for the proposer. */
export function decodeResult(
  { kind, bytes }: EncodedResult,
  codec: Codec<unknown>,
): { readonly value: unknown } | Error {
  if (kind === 'codecFailure') return new ResultCodecError(decodeText(bytes))
  if (kind === 'rejection') {
    const [reason, message, details] = rejectionCodec.decode(bytes)
    return new CommandRejectedError(reason, { message, details })
  }
  try {
    return { value: codec.decode(bytes) }
  } catch (error) {
    return new ResultCodecError(describeCause(error))
  }
}

/**
 * Returns a copy of a result in the form in which it is cached. It includes the revision of the command. A retry that
 * reported its own revision could give its caller a higher fencing token than that of a later holder.
 */
export function packResult({ kind, bytes }: EncodedResult, revision: Revision): Uint8Array {
  const packed = new Uint8Array(1 + varintSize(revision) + bytes.length)
  packed[0] = kinds.indexOf(kind)
  packed.set(bytes, putVarint(packed, 1, revision))
  return packed
}

export function unpackResult(packed: Uint8Array): [result: EncodedResult, revision: Revision] {
  const reader = new ByteReader(packed, RangeError)
  const kind = kinds[reader.byte()] as EncodedResult['kind']
  const revision = reader.uvarint()
  return [{ kind, bytes: reader.rest() }, revision]
}
