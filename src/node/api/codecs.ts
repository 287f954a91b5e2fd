/** Built-in codecs for commands and results. */

import { decodeText, encodeText } from '../../codec/bytes.ts'
import { argumentError } from '../../core/errors.ts'
import { createAllocator } from '../util/slab.ts'
import type { Codec } from './state-machine.ts'

const allocate = /* @__PURE__ */ createAllocator()
const textEncoder = /* @__PURE__ */ new TextEncoder()

/**
 * Passes bytes through unchanged. `decode` returns a copy, so a state machine cannot modify the log. Like a small Buffer, the
 * copy may be a view of a larger ArrayBuffer.
 */
export const bytesCodec: Codec<Uint8Array> = {
  encode: (bytes) => bytes,
  decode(bytes) {
    const copy = allocate(bytes.length)
    copy.set(bytes)
    return copy
  },
}

/**
 * Returns the default codec, which never changes a value silently. It encodes JSON values as UTF-8 JSON, and also
 * preserves `undefined`, `NaN`, infinities, `-0`, `BigInt`, `Date`, `Map`, `Set`, `Uint8Array`, `Buffer` and the built-in
 * error classes (without their stack).
 *
 * `encode` throws a {@link UsageError} that names the property for anything else, such as a function, an instance of
 * another class or a circular reference.
 *
 * @example
 * ```ts
 * import { jsonCodec } from 'quorate/cluster'
 *
 * const codec = jsonCodec<Map<string, bigint>>()
 * const copy = codec.decode(codec.encode(new Map([['total', 1n]])))
 * ```
 */
export function jsonCodec<T>(): Codec<T> {
  return { encode: encodeJson, decode: decodeJson as (bytes: Uint8Array) => T }
}

/** Returns whether a codec is known to decode whatever it encodes. */
export function isBuiltIn(codec: Readonly<Record<keyof Codec<unknown>, unknown>>): boolean {
  return codec === bytesCodec || (codec.encode === encodeJson && codec.decode === decodeJson)
}

function encodeJson(value: unknown): Uint8Array {
  if (value === undefined) return noBytes
  const text = stringifyValue(value)
  // Only ASCII text fits. It takes a part of a slab, whereas `encodeText` allocates a buffer each time.
  const bytes = allocate(text.length)
  return textEncoder.encodeInto(text, bytes).read === text.length ? bytes : encodeText(text)
}

function decodeJson(bytes: Uint8Array): unknown {
  return bytes.length === 0 ? undefined : parseValue(decodeText(bytes))
}

/** The encoding of the default codec, as text. */
export function stringifyValue(value: unknown): string {
  return isJson(value, 0) ? JSON.stringify(value) : `!${JSON.stringify(tag(value, []))}`
}

export function parseValue(text: string): unknown {
  return text.startsWith('!') ? untag(JSON.parse(text.slice(1))) : JSON.parse(text)
}

const noBytes = new Uint8Array()
/** Far below the stack limit, so that a value that one node can encode is decodable on every node. */
const maxDepth = 200
const errorClasses = { Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError }

interface BufferClass {
  from(buffer: ArrayBufferLike): Uint8Array
}

/** Returns whether JSON represents the value exactly. */
function isJson(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0)
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean'
  if (value === null) return true
  const className = classNameOf(value)
  if (depth >= maxDepth || (className !== 'Object' && className !== 'Array')) return false
  if (hasIgnoredProperties(value)) return false
  for (const item of Array.isArray(value) ? value : Object.values(value))
    if (!isJson(item, depth + 1)) return false
  return true
}

/** Returns whether an object has symbol keys, or an array has holes or named properties. */
function hasIgnoredProperties(value: object): boolean {
  if (Array.isArray(value)) return Object.values(value).length !== value.length
  return Object.getOwnPropertySymbols(value).some((key) =>
    Object.prototype.propertyIsEnumerable.call(value, key),
  )
}

/** Classes are compared by name, because values may come from another realm, as they do under Jest. */
export function classNameOf(value: object): string {
  const prototype = Object.getPrototypeOf(value) as { readonly constructor?: { name: string } } | null
  return prototype?.constructor?.name ?? 'Object'
}

/** Converts a value to JSON in which every array is `[type, contents]`. */
function tag(value: unknown, path: readonly (string | number)[]): unknown {
  if (value === undefined) return ['undefined']
  if (typeof value === 'bigint') return ['BigInt', String(value)]
  if (typeof value === 'number' && !isJson(value, 0)) return ['Number', value === 0 ? '-0' : String(value)]
  if (typeof value === 'function' || typeof value === 'symbol') throw unsupported(`a ${typeof value}`, path)
  if (typeof value !== 'object' || value === null) return value
  if (path.length >= maxDepth) throw unsupported('a circular or too deeply nested value', path.slice(0, 5))
  if (hasIgnoredProperties(value))
    throw unsupported(Array.isArray(value) ? 'an array with holes or named properties' : 'a symbol key', path)
  const tagProperties = (object: object): unknown =>
    Object.entries(object).map(([key, item]) => [key, tag(item, [...path, key])])
  const className = classNameOf(value)
  switch (className) {
    case 'Object':
      return [className, tagProperties(value)]
    case 'Array':
    case 'Map':
    case 'Set':
      return [className, Array.from(value as Iterable<unknown>, (item, i) => tag(item, [...path, i]))]
    case 'Date':
      return [className, tag((value as Date).getTime(), path)]
    case 'Uint8Array':
    case 'Buffer':
      return [className, toBase64(value as Uint8Array)]
    default: {
      if (!Object.hasOwn(errorClasses, className)) throw unsupported(describeInstance(value), path)
      const { message, cause } = value as Error
      const options = 'cause' in value ? { cause } : {}
      return [className, [message, tagProperties(options), tagProperties(value)]]
    }
  }
}

function untag(json: unknown): unknown {
  if (!Array.isArray(json)) return json
  const [type, contents] = json as [string, never]
  switch (type) {
    case 'undefined':
      return undefined
    case 'BigInt':
      return BigInt(contents)
    case 'Number':
      return Number(contents)
    case 'Object':
      return untagProperties(contents)
    case 'Array':
      return untagItems(contents)
    case 'Map':
      return new Map(untagItems(contents) as [unknown, unknown][])
    case 'Set':
      return new Set(untagItems(contents))
    case 'Date':
      return new Date(untag(contents) as number)
    case 'Uint8Array':
      return fromBase64(contents)
    case 'Buffer': {
      // Browsers have no Buffer.
      const bytes = fromBase64(contents)
      return (globalThis as { readonly Buffer?: BufferClass }).Buffer?.from(bytes.buffer) ?? bytes
    }
    default: {
      const [message, options, properties] = contents as [string, never, never]
      const error = new errorClasses[type as keyof typeof errorClasses](message, untagProperties(options))
      return Object.assign(error, untagProperties(properties))
    }
  }
}

function untagItems(items: readonly unknown[]): unknown[] {
  return items.map((item) => untag(item))
}

function untagProperties(properties: readonly [string, unknown][]): object {
  return Object.fromEntries(properties.map(([key, item]) => [key, untag(item)]))
}

function toBase64(bytes: Uint8Array): string {
  let binary = ''
  for (let offset = 0; offset < bytes.length; offset += 8192)
    binary += Reflect.apply(String.fromCharCode, null, bytes.subarray(offset, offset + 8192)) as string
  return btoa(binary)
}

function fromBase64(text: string): Uint8Array {
  const binary = atob(text)
  const bytes = new Uint8Array(binary.length)
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i)
  return bytes
}

function describeInstance(value: object): string {
  return 'next' in value && Symbol.iterator in value
    ? 'an iterator'
    : `an instance of ${classNameOf(value) || 'an anonymous class'}`
}

function unsupported(what: string, path: readonly (string | number)[]): Error {
  const location = path.length === 0 ? '' : ` at \`${path.join('.')}\``
  return argumentError(
    `The default codec cannot encode ${what}${location}`,
    'Use plain data. With a `stateMachine`, you can also set the `codecs` option',
    undefined,
  )
}
