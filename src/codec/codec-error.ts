import { describeValue, RaftError } from '../base/errors.ts'

/**
 * Thrown for malformed input or a value that cannot be encoded (`ERR_CODEC`). A failed call writes nothing.
 */
export class CodecError extends RaftError {
  static override readonly name = 'CodecError'
  /** Byte offset of the problem in the input, or `null` for an encoding error. */
  readonly offset: number | null

  /** @internal */
  constructor(message: string, fix: string, offset: number | null, value?: unknown, cause?: unknown) {
    super('ERR_CODEC', message, fix, value, cause)
    this.offset = offset
  }
}

export function describeDecodeFailure(expected: string, offset: number, value?: unknown): string {
  return `Expected ${expected} at byte ${offset}${value === undefined ? '' : `, got ${describeValue(value)}`}`
}

export function decodeError(expected: string, offset: number, value?: unknown): CodecError {
  const message = describeDecodeFailure(expected, offset, value)
  return new CodecError(message, 'The input cannot be decoded; check its source', offset, value)
}

export function encodeError(expected: string, value: unknown, cause?: unknown): CodecError {
  const message = `Expected ${expected}, got ${describeValue(value)}`
  return new CodecError(message, 'The value cannot be encoded', null, value, cause)
}
