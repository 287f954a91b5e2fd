/**
 * The types that check the handlers of a machine, and connect them to their schemas. They have no code.
 *
 * The examples refer to this definition, where the schema `toNumber` converts a string to a number:
 *
 * ```ts
 * import { defineMachine } from 'quorate-raft/machines'
 * import { z } from 'zod'
 *
 * const toNumber = z.string().transform(Number)
 * defineMachine({
 *   state: () => ({ total: 0 }),
 *   schemas: { add: [toNumber] },
 *   commands: { add: ({ state }, amount, note: string) => (state.total += amount) },
 *   queries: { total: ({ state }) => state.total },
 * })
 * ```
 *
 * Two techniques recur:
 *
 * - `Item[] extends T` holds for an array, but not for a tuple such as `[string, number]`. A tuple is mapped
 *   by index, so that each element keeps its own type.
 * - `Extract<List, unknown[]>` leaves a list unchanged, but proves to the compiler that the list is an array,
 *   which `...` requires.
 */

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
 * Requires each list of schemas to belong to a handler. For example, the misspelled `schemas: { ad: [...] }`
 * does not compile, because `ad` must have the type `never`.
 *
 * The compiler also checks the schemas before it has inferred the handlers, while their types are still
 * `unknown`. `unknown extends Commands | Queries` detects that pass and accepts every name. Otherwise, the
 * correct name `add` would be refused too. In a definition without queries, `Queries` stays `unknown`, so a
 * misspelled name is refused only at run time.
 */
export type SchemasFor<Schemas, Commands, Queries> = {
  readonly [Name in keyof Schemas]: Name extends (
    unknown extends Commands | Queries ? Name : keyof (Commands & Queries)
  )
    ? readonly (StandardSchema | undefined)[]
    : never
}

/** The types that a handler receives: `[number]` for `[toNumber]`, and `never` where a schema is absent. */
type OutputsOf<List> = {
  -readonly [Index in keyof List]: List[Index] extends StandardSchema<infer Output, unknown> ? Output : never
}

/**
 * Requires an argument to accept the output of its schema, and gives the argument that type unless the
 * argument has an annotation. For example, `amount` is inferred as `number`, and `amount: string` does not
 * compile.
 *
 * `never` is assignable to every type, so `...never[]` allows further arguments without a schema, such as
 * `note: string`.
 */
export type HandlersFor<Schemas, Context> = {
  readonly [Name in keyof Schemas]?: (
    context: Context,
    ...args: [...Extract<OutputsOf<Schemas[Name]>, unknown[]>, ...never[]]
  ) => unknown
}

type InputOf<Schema, Fallback> = Schema extends StandardSchema<unknown, infer Input> ? Input : Fallback

/** The types that a caller passes. For `add`, the handler's `[number, string]` becomes `[string, string]`. */
type InputsOf<Args, List> = {
  [Index in keyof Args]: Index extends keyof List ? InputOf<List[Index], Args[Index]> : Args[Index]
}

/**
 * A caller may omit the last arguments if their schemas accept `undefined`. For example,
 * `[string, number | undefined]` becomes `[string, (number | undefined)?]`.
 */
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
