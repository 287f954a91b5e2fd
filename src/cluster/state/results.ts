/**
 * The encoding of command results. Every result is encoded and decoded, so a first attempt and a retry that
 * is answered from the cache are indistinguishable.
 */

import { describeCause, describeValue } from '../../base/errors.ts'
import { isBytes } from '../../base/validate.ts'
import { ByteReader, decodeText, encodeText, putVarint } from '../../codec/bytes.ts'
import { CommandRejectedError, ResultCodecError, ResultOutdatedError } from '../../common/api/errors.ts'
import type { Codec, Revision } from '../../common/api/state-machine.ts'
import type { VersionRange } from '../../common/api/version-range.ts'
import { encodePrivately, jsonCodec } from '../../common/encoding/codecs.ts'
import { toBytes } from '../../common/encoding/encoded.ts'
import { varintSize } from '../../core/entry-size.ts'
import type { EffectResult } from '../api/effects.ts'

export interface EncodedResult {
  /**
   * What `bytes` hold:
   *
   * - `value`: the value that the command returned, in the result codec.
   * - `codecFailure`: the reason why that value could not be encoded, as text.
   * - `rejection`: the reason, message and details of a {@link CommandRejectedError}.
   * - `summary`: what remains of a large result. See {@link summarize}.
   */
  readonly kind: (typeof kinds)[number]
  readonly bytes: Uint8Array
  /** The version of the machine's data from which a value was computed. The default is 1. */
  readonly version?: number
}

const kinds = ['value', 'codecFailure', 'rejection', 'summary'] as const
/**
 * A cached result starts with a varint. This many low bits hold the kind, and the remaining bits hold the
 * version minus 1.
 */
const kindBits = 2
const rejectionCodec = jsonCodec<readonly [reason: string, message: string, details?: unknown]>

/**
 * Encodes the value that a command returned. A codec failure is not fatal: the state is correct, and a node
 * that stopped would stop again at each restart.
 */
export function encodeValue(value: unknown, codec: Codec<unknown>): EncodedResult {
  let problem: string
  try {
    const bytes: unknown = encodePrivately(codec, value)
    if (isBytes(bytes)) return { kind: 'value', bytes }
    problem = `the codec returned ${describeValue(bytes)} instead of a Uint8Array`
  } catch (error) {
    problem = describeCause(error)
  }
  return { kind: 'codecFailure', bytes: encodeText(problem) }
}

/**
 * Converts the result of a command that only the leader has run (`api/effects.ts`). `text` is already
 * encoded, and is wrapped in an array if it is a rejection.
 */
export function fromEffect({ text, version }: EffectResult): EncodedResult {
  return typeof text === 'string' || isBytes(text)
    ? { kind: 'value', bytes: toBytes(text), version }
    : { kind: 'rejection', bytes: toBytes(text[0]) }
}

export function encodeRejection({ reason, message, details }: CommandRejectedError): EncodedResult {
  try {
    return { kind: 'rejection', bytes: rejectionCodec().encode([reason, message, details]) }
  } catch (error) {
    const explained = `${message} (the details were dropped: ${describeCause(error)})`
    return { kind: 'rejection', bytes: rejectionCodec().encode([reason, explained]) }
  }
}

function decodeRejection(bytes: Uint8Array): CommandRejectedError {
  try {
    const [reason, message, details] = rejectionCodec().decode(bytes)
    return new CommandRejectedError(reason, { message, details })
  } catch (error) {
    const message = `The command was rejected, but the reason cannot be decoded: ${describeCause(error)}`
    return new CommandRejectedError('undecodable-rejection', { message })
  }
}

/** Limits the size of a summary, which counts toward the memory limit of the idempotency keys. */
const maxReasonLength = 64

/**
 * Returns the summary of a large result. An idempotency key keeps the summary after the result itself has
 * been evicted. The summary is empty if the command was applied, and otherwise holds the reason for the
 * rejection in JSON.
 */
export function summarize(result: EncodedResult): EncodedResult {
  if (result.kind !== 'rejection') return { kind: 'summary', bytes: new Uint8Array(0) }
  const { reason } = decodeRejection(result.bytes)
  const kept = reason.length <= maxReasonLength ? reason : 'undecodable-rejection'
  return { kind: 'summary', bytes: encodeText(JSON.stringify(kept)) }
}

function errorOfSummary(bytes: Uint8Array): Error {
  if (bytes.length === 0) return new ResultOutdatedError('its result is no longer stored')
  const message = 'The command was rejected, but the message and the details are no longer stored'
  return new CommandRejectedError(JSON.parse(decodeText(bytes)) as string, { message })
}

function versionError(version: number, bound: string): ResultOutdatedError {
  return new ResultOutdatedError(`its stored result has version ${version}, and the caller needs ${bound}`)
}

/**
 * Returns the value, or the error for the proposer.
 * @param readable - the data versions that the caller understands. A cached value is never migrated
 */
export function decodeResult(
  { kind, bytes, version = 1 }: EncodedResult,
  codec: Codec<unknown>,
  readable?: VersionRange,
): { readonly value: unknown } | Error {
  const { minVersion = 1, version: maxVersion = Infinity } = readable ?? {}
  if (kind === 'summary') return errorOfSummary(bytes)
  if (kind === 'codecFailure') return new ResultCodecError(decodeText(bytes))
  if (kind === 'value' && version < minVersion) return versionError(version, `at least version ${minVersion}`)
  if (version > maxVersion) return versionError(version, `at most version ${maxVersion}`)
  if (kind === 'rejection') return decodeRejection(bytes)
  try {
    return { value: codec.decode(bytes) }
  } catch (error) {
    return new ResultCodecError(describeCause(error))
  }
}

/**
 * Encodes a result for the cache: the kind and version, the revision of the command, and a copy of the bytes.
 * A retry must report that original revision, because revisions serve as fencing tokens. With its own
 * revision, the retry could get a higher token than a later holder of the lock.
 */
export function packResult({ kind, bytes, version = 1 }: EncodedResult, revision: Revision): Uint8Array {
  const tag = ((version - 1) << kindBits) | kinds.indexOf(kind)
  const packed = new Uint8Array(varintSize(tag) + varintSize(revision) + bytes.length)
  packed.set(bytes, putVarint(packed, putVarint(packed, 0, tag), revision))
  return packed
}

export function unpackResult(packed: Uint8Array): [result: EncodedResult, revision: Revision] {
  const reader = new ByteReader(packed, RangeError)
  const tag = reader.uvarint()
  const kind = kinds[tag % 2 ** kindBits] as EncodedResult['kind']
  const revision = reader.uvarint()
  return [{ kind, bytes: reader.rest(), version: (tag >>> kindBits) + 1 }, revision]
}
