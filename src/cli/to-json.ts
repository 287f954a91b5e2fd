import { isObject } from '../base/validate.ts'

/** Replaces the values that JSON lacks with readable ones. */
export function toJson(value: unknown): unknown {
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)))
    return String(value)
  if (!isObject(value)) return value ?? null
  if (value instanceof Date) return value.toJSON()
  if (value instanceof Uint8Array) return value.toBase64()
  if (Symbol.iterator in value) return Array.from(value as Iterable<unknown>, toJson)
  const properties =
    value instanceof Error ? [['message', value.message], ...Object.entries(value)] : Object.entries(value)
  return Object.fromEntries(properties.map(([name, item]) => [name, toJson(item)]))
}
