/**
 * Serializes a graph of plain data in small chunks, however large its collections are.
 *
 * The graph is written depth first, as tokens. A JSON primitive stands for itself, and every other token is an array. Each
 * chunk is a JSON array of tokens, preceded by its length. Objects are numbered in the order of their first occurrence, and
 * a later occurrence is a reference. If it were a copy, a command that changes the object would change both places on the
 * replicas that have applied the log, and only one place on those that have restored a snapshot.
 */

import { decodeText, encodeText } from '../codec/bytes.ts'
import { classNameOf, parseValue, stringifyValue } from '../node/api/codecs.ts'
import { ChunkReader, type Chunks, encodeUint32 } from '../node/util/chunks.ts'
import type { TimeSlice } from './time-slice.ts'

/** `Dictionary` is an object without a prototype. */
type Kind = 'Object' | 'Dictionary' | 'Array' | 'Map' | 'Set'

type Token =
  | string
  | number
  | boolean
  | null
  /** The given number of children follow. Those of a Map or an object alternate between keys and values. */
  | readonly [Kind, children: number]
  | readonly ['Reference', id: number]
  /** Any other value that the default codec supports. */
  | readonly ['Value', text: string]

/** The approximate size of a chunk, which takes about a millisecond to write. */
const chunkBytes = 64 * 1024
const tokenBytes = 16

/** A collection whose children are being written. */
interface Source {
  readonly kind: Kind
  readonly children: Iterator<unknown>
  /** The number of children so far, and the latest key among them, for the path in an error. */
  count: number
  key: unknown
}

/**
 * Yields the chunks. The graph must not change until the last one has been read.
 * @throws TypeError, with the path of a value that `deserialize` would not reproduce
 */
export function* serialize(root: unknown): Generator<Uint8Array> {
  const ids = new ObjectIds()
  const stack: Source[] = [{ kind: 'Array', children: [root].values(), count: 0, key: null }]
  let tokens: Token[] = []
  let bytes = 0
  for (let source = stack.at(-1); source !== undefined; source = stack.at(-1)) {
    const next = source.children.next()
    if (next.done === true) stack.pop()
    else {
      if (source.count++ % 2 === 0) source.key = next.value
      const token = toToken(next.value, ids, stack)
      const text = Array.isArray(token) ? (token[1] as unknown) : token
      bytes += tokenBytes + (typeof text === 'string' ? text.length : 0)
      tokens.push(token)
    }
    if (bytes < chunkBytes && stack.length > 0) continue
    const chunk = encodeText(JSON.stringify(tokens))
    yield encodeUint32(chunk.length)
    yield chunk
    tokens = []
    bytes = 0
  }
}

/** Returns the token of a value, and pushes a collection on the stack. */
function toToken(value: unknown, ids: ObjectIds, stack: Source[]): Token {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value
  if (typeof value === 'number' && Number.isFinite(value) && !Object.is(value, -0)) return value
  if (typeof value === 'function' || typeof value === 'symbol') throw unsupported(`a ${typeof value}`, stack)
  if (typeof value !== 'object') return ['Value', stringifyValue(value)]
  const id = ids.add(value)
  if (id !== undefined) return ['Reference', id]
  // A command that changes it would throw on some replicas and succeed on others.
  if (!Object.isExtensible(value)) throw unsupported('a frozen or sealed object', stack)
  const open = (kind: Kind, count: number, children: Iterator<unknown>): Token => {
    stack.push({ kind, children, count: 0, key: null })
    return [kind, count]
  }
  const className = classNameOf(value)
  if (className === 'Object') {
    const prototype = Object.getPrototypeOf(value) as object | null
    if (prototype !== null && Object.getPrototypeOf(prototype) !== null)
      throw unsupported('an object that inherits properties', stack)
    const children = propertiesOf(value, stack)
    return open(prototype === null ? 'Dictionary' : 'Object', children.length, children.values())
  }
  if (className === 'Array') {
    const array = value as unknown[]
    if (Object.values(array).length !== array.length)
      throw unsupported('an array with holes or named properties', stack)
    return open('Array', array.length, array.values())
  }
  if (className === 'Map' || className === 'Set') {
    const collection = value as Map<unknown, unknown>
    if (Reflect.ownKeys(value).length > 0) throw unsupported(`a ${className} with properties`, stack)
    return className === 'Map'
      ? open('Map', 2 * collection.size, alternate(collection.keys(), collection.values()))
      : open('Set', collection.size, collection.values())
  }
  try {
    return ['Value', stringifyValue(value)]
  } catch {
    throw unsupported(`an instance of ${className}`, stack)
  }
}

function propertiesOf(object: object, stack: readonly Source[]): unknown[] {
  const children: unknown[] = []
  for (const key of Reflect.ownKeys(object)) {
    const property = Object.getOwnPropertyDescriptor(object, key) as PropertyDescriptor
    if (typeof key === 'symbol' || property.writable !== true || property.enumerable !== true)
      throw unsupported(
        `an object whose property ${String(key)} is a symbol, an accessor, read-only or hidden`,
        stack,
      )
    children.push(key, property.value)
  }
  return children
}

function alternate(first: Iterator<unknown>, second: Iterator<unknown>): Iterator<unknown> {
  let count = 0
  return { next: () => (count++ % 2 === 0 ? first : second).next() }
}

function unsupported(what: string, stack: readonly Source[]): TypeError {
  const path = stack.slice(1).map(({ kind, count, key }) => {
    if (kind === 'Array' || kind === 'Set') return count - 1
    return typeof key === 'string' || typeof key === 'number' ? key : '(key)'
  })
  return new TypeError(
    `\`${path.join('.')}\` is ${what}, which a snapshot cannot reproduce. Replace it with plain data in a command or a migration`,
  )
}

/** Numbers objects. It uses several Maps, because a large one blocks the event loop each time that it grows. */
class ObjectIds {
  readonly #maps: Map<object, number>[] = []
  #count = 0

  /** Returns the id of a known object. Otherwise gives it the next id and returns `undefined`. */
  add(object: object): number | undefined {
    for (const map of this.#maps) {
      const id = map.get(object)
      if (id !== undefined) return id
    }
    if (this.#count % 2 ** 18 === 0) this.#maps.push(new Map())
    this.#maps.at(-1)?.set(object, this.#count++)
    return undefined
  }
}

/** A collection whose children are being read. */
interface Target {
  readonly kind: Kind
  readonly collection: object
  remaining: number
  key: unknown
}

/** Reads the output of {@link serialize}, which may be split at any byte. */
export async function deserialize(chunks: Chunks, slice: TimeSlice): Promise<unknown> {
  const reader = new ChunkReader(chunks)
  const objects: object[] = []
  const result: unknown[] = []
  const stack: Target[] = [{ kind: 'Array', collection: result, remaining: 1, key: null }]
  while (stack.length > 0) {
    const length = await reader.readUint32()
    const chunk = length === null ? null : await reader.read(length)
    if (chunk === null) throw new RangeError('the snapshot is truncated, or was not written by `machines`')
    for (const token of JSON.parse(decodeText(chunk)) as Token[]) {
      const target = stack.at(-1) as Target
      if (--target.remaining === 0) stack.pop()
      addChild(target, fromToken(token, objects, stack))
    }
    while (slice.isOver()) await slice.next()
  }
  return result[0]
}

/** Returns the value of a token. A collection is still empty, and is pushed on the stack. */
function fromToken(token: Token, objects: object[], stack: Target[]): unknown {
  if (typeof token !== 'object' || token === null) return token
  if (token[0] === 'Reference') return objects[token[1]]
  if (token[0] === 'Value') {
    const value = parseValue(token[1])
    if (typeof value === 'object' && value !== null) objects.push(value)
    return value
  }
  const [kind, remaining] = token
  const collection = constructors[kind]()
  objects.push(collection)
  if (remaining > 0) stack.push({ kind, collection, remaining, key: null })
  return collection
}

const constructors: Readonly<Record<Kind, () => object>> = {
  Object: () => ({}),
  Dictionary: () => Object.create(null) as object,
  Array: () => [],
  Map: () => new Map(),
  Set: () => new Set(),
}

function addChild(target: Target, value: unknown): void {
  const { kind, collection, key } = target
  if (kind === 'Array') (collection as unknown[]).push(value)
  else if (kind === 'Set') (collection as Set<unknown>).add(value)
  else if (target.remaining % 2 === 1) target.key = value
  else if (kind === 'Map') (collection as Map<unknown, unknown>).set(key, value)
  // An assignment would replace the prototype.
  else if (key === '__proto__')
    Object.defineProperty(collection, key, { value, writable: true, enumerable: true, configurable: true })
  else (collection as Record<string, unknown>)[key as string] = value
}
