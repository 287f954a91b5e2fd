/** The types that check the handlers of a machine, and connect them to their schemas. They have no code. */

import type { ReadonlyTable, Table } from '../data/table.ts'
import type { StandardSchema } from './schema.ts'

type Leaf = string | number | bigint | boolean | Date | Uint8Array | Error

/**
 * The state as a query sees it.
 * @experimental
 */
export type DeepReadonly<T> = T extends Leaf
  ? T
  : T extends ReadonlyMap<infer Key, infer Value>
    ? ReadonlyMap<Key, DeepReadonly<Value>>
    : T extends Table<infer Value>
      ? ReadonlyTable<DeepReadonly<Value>>
      : T extends ReadonlySet<infer Value>
        ? ReadonlySet<DeepReadonly<Value>>
        : T extends readonly (infer Item)[]
          ? Item[] extends T
            ? readonly DeepReadonly<Item>[]
            : { readonly [Index in keyof T]: DeepReadonly<T[Index]> }
          : T extends object
            ? { readonly [Name in keyof T]: DeepReadonly<T[Name]> }
            : T

/**
 * The result of a query as its caller receives it. The result is a copy, so the caller may change it although
 * the state is read-only.
 * @experimental
 */
export type DeepWritable<T> = T extends Leaf
  ? T
  : T extends ReadonlyMap<infer Key, infer Value>
    ? Map<Key, DeepWritable<Value>>
    : T extends ReadonlySet<infer Value>
      ? Set<DeepWritable<Value>>
      : T extends readonly (infer Item)[]
        ? Item[] extends T
          ? DeepWritable<Item>[]
          : { -readonly [Index in keyof T]: DeepWritable<T[Index]> }
        : T extends object
          ? { -readonly [Name in keyof T]: DeepWritable<T[Name]> }
          : T

/**
 * Requires each list of schemas to belong to a handler. The compiler also checks the schemas before it has
 * inferred the handlers.
 */
export type SchemasFor<Schemas, Commands, Queries> = {
  readonly [Name in keyof Schemas]: Name extends (
    unknown extends Commands | Queries ? Name : keyof (Commands & Queries)
  )
    ? readonly (StandardSchema | undefined)[]
    : never
}

type OutputsOf<List> = {
  -readonly [Index in keyof List]: List[Index] extends StandardSchema<infer Output, unknown> ? Output : never
}

/**
 * Requires an argument to accept the output of its schema, and gives the argument that type unless the
 * argument has an annotation.
 */
export type HandlersFor<Schemas, Context> = {
  readonly [Name in keyof Schemas]?: (
    context: Context,
    ...args: [...Extract<OutputsOf<Schemas[Name]>, unknown[]>, ...never[]]
  ) => unknown
}

type InputOf<Schema, Fallback> = Schema extends StandardSchema<unknown, infer Input> ? Input : Fallback

type InputsOf<Args, List> = {
  [Index in keyof Args]: Index extends keyof List ? InputOf<List[Index], Args[Index]> : Args[Index]
}

/** A caller may omit the last arguments if their schemas accept `undefined`. */
type WithOptionalEnd<Args> = Args extends [...infer First, infer Last]
  ? undefined extends Last
    ? [...Extract<WithOptionalEnd<First>, unknown[]>, Last?]
    : Args
  : Args

/**
 * The handlers as their callers see them: an argument with a schema has the input type of that schema.
 * @experimental
 */
export type CallerSignatures<Commands, Queries, Schemas> = {
  [Name in keyof (Commands & Queries)]: (Commands & Queries)[Name] extends (
    context: never,
    ...args: infer Args
  ) => infer Result
    ? (
        context: never,
        ...args: Name extends keyof Schemas
          ? Extract<WithOptionalEnd<InputsOf<Args, Schemas[Name]>>, unknown[]>
          : Args
      ) => Name extends keyof Queries ? DeepWritable<Result> : Result
    : never
}
