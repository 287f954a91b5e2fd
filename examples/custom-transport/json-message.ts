/** Encodes messages as JSON, with byte arrays as `{ "$bytes": base64 }`. */

import type { TransportMessage } from 'quorate-raft'

export function toJson(messages: readonly TransportMessage[]): string {
  return JSON.stringify(messages, function (this: Record<string, unknown>, key, value: unknown) {
    // For a Buffer, `value` is already the result of its toJSON method.
    const original = this[key]
    return original instanceof Uint8Array ? { $bytes: Buffer.from(original).toString('base64') } : value
  })
}

/** Estimates the size of a value's JSON in bytes, without the cost of encoding it. */
export function jsonSize(value: unknown): number {
  if (value instanceof Uint8Array) return Math.ceil(value.length / 3) * 4
  if (typeof value !== 'object' || value === null) return 0
  // 128 bytes are an allowance for the keys, numbers and strings of an object.
  return Object.values(value).reduce((sum: number, field) => sum + jsonSize(field), 128)
}

/** Parses a batch. Checks only `type` and `to`, because `RawNode.step` validates the other fields. */
export function fromJson(text: string): TransportMessage[] {
  const list: unknown = JSON.parse(text, (_, value: unknown) => {
    const { $bytes } = (value ?? {}) as { readonly $bytes?: unknown }
    return typeof $bytes === 'string' ? new Uint8Array(Buffer.from($bytes, 'base64')) : value
  })
  if (!Array.isArray(list)) throw new TypeError('Expected a list of messages')
  for (const message of list as readonly unknown[]) {
    const { type, to } = (message ?? {}) as { readonly type?: unknown; readonly to?: unknown }
    if (typeof type !== 'string' || typeof to !== 'number')
      throw new TypeError('Expected a message with `type` and `to`')
  }
  return list as TransportMessage[]
}
