/**
 * Finds the async functions of a schema without running the schema, because the result of a validation does
 * not always reveal such functions. ArkType and Valibot treat the promise that an async predicate returns as
 * `true`, so an invalid value would pass. Zod discards the promise of a second refinement, so an unhandled
 * rejection could end the leader's process.
 */

/** A schema, or any object or function that it contains. */
interface SchemaPart {
  readonly [Symbol.toStringTag]?: string
  readonly '~standard'?: { readonly vendor?: string }
  readonly _zod?: { readonly def: { readonly shape?: object } }
  /**
   * The nodes of an ArkType schema. Its other properties are not searched: they lead to unrelated schemas.
   */
  readonly references?: readonly { readonly predicate?: unknown }[]
}

/** The getters of a recursive schema may create new parts forever. */
const maxParts = 10_000
const results = /* @__PURE__ */ new WeakMap<object, boolean>()

export function hasAsyncFunction(schema: object): boolean {
  return results.getOrInsertComputed(schema, search)
}

function search(schema: SchemaPart): boolean {
  // A synchronous schema of another library may have async methods.
  if (!['zod', 'valibot', 'arktype'].includes(schema['~standard']?.vendor ?? '')) return false
  const parts = new Set([schema])
  // The loop also visits the parts that it adds.
  for (const part of parts)
    for (const child of childrenOf(part))
      if (Object(child) === child && parts.size < maxParts) parts.add(child as SchemaPart)
  return [...parts].some((part) => part[Symbol.toStringTag] === 'AsyncFunction')
}

function childrenOf(part: SchemaPart): unknown[] {
  // The `shape` of a Zod object is a getter, which the last line of this function would skip.
  if (part['_zod'] !== undefined) return [part['_zod'].def, part['_zod'].def.shape]
  // A schema of ArkType is a function.
  if (typeof part === 'function') return (part as SchemaPart).references?.map((node) => node.predicate) ?? []
  // Getters are skipped, because they may run the application's code, such as a function for a default value.
  return Object.values(Object.getOwnPropertyDescriptors(part)).map(({ value }): unknown => value)
}
