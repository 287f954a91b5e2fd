/**
 * Validation of single values.
 *
 * - `assert*` functions validate options and throw OptionsError.
 * - `check*` functions validate arguments and throw UsageError.
 */

import { argumentError, OptionsError, unexpectedArgumentError, unknownOptionError } from './errors.ts'

/** Returns whether `value` is a non-null object. */
export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

/** Returns whether `value` is a safe integer >= `min`. */
export function isIntegerAtLeast(value: unknown, min: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min
}

/** Describes the range that {@link isIntegerAtLeast} accepts. */
export function describeIntegerRange(min: number): string {
  return min === Number.MIN_SAFE_INTEGER ? 'a safe integer' : `a safe integer >= ${min}`
}

/** Returns whether `value` is a safe integer >= 0. */
export function isUint(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}

/** Returns whether `value` is a log index. The range ends one early, so that `index + 1` is safe too. */
export function isIndex(value: unknown): value is number {
  return isUint(value) && value < Number.MAX_SAFE_INTEGER
}

/** Returns whether `value` is a safe integer >= 1. */
export function isNodeId(value: unknown): value is number {
  return isUint(value) && value >= 1
}

/** Returns whether `value` is a Uint8Array whose buffer is not detached. */
export function isBytes(value: unknown): value is Uint8Array {
  return isUint8Array(value) && (value.length > 0 || !isDetached(value))
}

/** Unlike `instanceof`, also recognizes arrays from another realm, such as an iframe or a `vm` context. */
function isUint8Array(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && ((value as Uint8Array)[Symbol.toStringTag] as string) === 'Uint8Array'
}

/** Detects a buffer that was transferred to another thread, which would otherwise pass for an empty one. */
function isDetached(bytes: Uint8Array): boolean {
  // `subarray` throws for a detached buffer. Unlike `buffer.detached`, it also detects a view that lies
  // beyond the end of a buffer that has shrunk.
  try {
    bytes.subarray()
    return false
  } catch {
    return true
  }
}

/** `Options` with every property present. An option whose default is `null` may also be `null`. */
type WithDefaults<Options, Defaults> = {
  readonly [Name in keyof Options]-?: Name extends keyof Defaults
    ? Exclude<Options[Name], undefined> | Extract<Defaults[Name], null>
    : never
}

/**
 * Returns a copy of `options` in which missing and `undefined` values are replaced by their defaults.
 * @param defaults - returns a new object that lists every option, with `undefined` for the required ones
 * @throws OptionsError for an unknown option, `null` for an optional one, or a value of the wrong type where
 * the default is a boolean or a function
 */
export function withDefaults<
  Options extends object,
  Defaults extends { readonly [Name in keyof Required<Options>]: unknown },
>(options: Options, defaults: () => Defaults): WithDefaults<Options, Defaults> {
  const resolved: Record<string, unknown> = defaults()
  if (!isObject(options)) {
    const required = Object.keys(resolved).filter((name) => resolved[name] === undefined)
    throw new OptionsError('options', 'an object', options, `Pass at least { ${required.join(', ')} }`)
  }
  // for...in includes inherited options.
  for (const name in options) {
    const value: unknown = options[name]
    if (!Object.hasOwn(resolved, name)) throw unknownOptionError(name, Object.keys(resolved), value)
    if (value === null && resolved[name] !== undefined)
      throw new OptionsError(name, 'a value', value, 'Omit it to use the default')
    if (value === undefined) continue
    const type = typeof resolved[name]
    if ((type === 'boolean' || type === 'function') && typeof value !== type)
      throw new OptionsError(name, type === 'boolean' ? 'true or false' : 'a function', value)
    resolved[name] = value
  }
  return resolved as WithDefaults<Options, Defaults>
}

/** Returns the names of all `Options`. Unlike an array, `table` does not compile if it omits one. */
export function namesOf<Options>(table: Record<keyof Options, true>): readonly string[] {
  return Object.keys(table)
}

/**
 * Throws unless `value` is an object whose properties are all among `names`.
 * @param path - the name of a nested option for errors, or `'options'` for the top-level object
 */
export function assertKnownOptions(path: string, value: unknown, names: readonly string[]): void {
  if (!isObject(value)) throw new OptionsError(path, 'an object', value)
  for (const name in value) {
    if (names.includes(name)) continue
    const option = path === 'options' ? name : `${path}.${name}`
    throw unknownOptionError(option, names, (value as Record<string, unknown>)[name])
  }
}

/** Throws unless the option is a safe integer >= `min`. */
export function assertInteger(name: string, value: unknown, min: number, fix?: string): void {
  if (!isIntegerAtLeast(value, min)) throw new OptionsError(name, describeIntegerRange(min), value, fix)
}

/** Throws unless the `id` option is a valid node ID. */
export function assertNodeId(id: unknown): void {
  assertInteger('id', id, 1, 'Give each node a unique ID')
}

/** Throws unless the option is a number > 0. Fractions and Infinity are allowed. */
export function assertPositive(name: string, value: unknown): void {
  if (!(typeof value === 'number' && value > 0)) throw new OptionsError(name, 'a number > 0', value)
}

/** Throws unless the option has all of `methods`. */
export function assertMethods(name: string, value: unknown, methods: readonly string[]): void {
  const [method] = missingMethods(value, methods)
  if (method !== undefined)
    throw new OptionsError(name, `an object with a method ${method}()`, value, `Implement ${method}()`)
}

/** Returns the `methods` that `value` does not have. */
export function missingMethods(value: unknown, methods: readonly string[]): string[] {
  const object = value as Record<string, unknown> | null | undefined
  return methods.filter((method) => typeof object?.[method] !== 'function')
}

/** Throws unless the argument is a valid node ID. */
export function checkId(name: string, id: unknown): asserts id is number {
  if (!isNodeId(id)) throw unexpectedArgumentError(name, describeIntegerRange(1), 'Pass a node ID', id)
}

/** Throws unless the argument is a safe integer >= `min`. */
export function checkInteger(name: string, value: unknown, min: number): void {
  if (!isIntegerAtLeast(value, min))
    throw unexpectedArgumentError(name, describeIntegerRange(min), 'Pass an integer in that range', value)
}

/** Throws unless the argument is a boolean. */
export function checkBoolean(name: string, value: unknown): void {
  if (typeof value !== 'boolean')
    throw unexpectedArgumentError(name, 'true or false', 'Pass a boolean', value)
}

/** Throws unless the argument is a usable Uint8Array. */
export function checkBytes(name: string, value: unknown): asserts value is Uint8Array {
  if (isBytes(value)) return
  if (isUint8Array(value)) {
    throw argumentError(
      `Expected \`${name}\` to be a Uint8Array, got one with a detached buffer`,
      'Copy the bytes before transferring them',
      value,
    )
  }
  throw unexpectedArgumentError(
    name,
    'a Uint8Array',
    'Encode the value first, for example with TextEncoder',
    value,
  )
}
