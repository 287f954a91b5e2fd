/** Validates arguments with any library that implements Standard Schema (https://standardschema.dev). */

import { argumentError } from '../core/errors.ts'
import { isThenable } from '../node/util/async.ts'

/** A schema of Zod, Valibot, ArkType or another library that implements Standard Schema, version 1. */
export interface StandardSchema<Output = unknown> {
  /** The part of the standard that quorate uses. */
  readonly '~standard': {
    /** Returns the valid value, or the issues. */
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
  }
}

/** The outcome of a {@link StandardSchema}. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | {
      readonly issues: readonly {
        readonly message: string
        readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
      }[]
    }

/**
 * Returns the output of the schemas. It returns a promise only if a schema does, so that calls keep their order.
 * @throws UsageError, whose `cause` is the list of issues
 */
export function validateArguments(
  method: string,
  schemas: readonly (StandardSchema | undefined)[],
  args: readonly unknown[],
): unknown[] | Promise<unknown[]> {
  const results = schemas.map((schema, i) => schema?.['~standard'].validate(args[i]) ?? { value: args[i] })
  const collect = (settled: readonly SchemaResult<unknown>[]): unknown[] => {
    const output = [...args]
    for (const [i, result] of settled.entries()) {
      if (result.issues === undefined) {
        output[i] = result.value
        continue
      }
      const problems = result.issues.map(({ message, path = [] }) => {
        const keys = path.map((segment) => String(typeof segment === 'object' ? segment.key : segment))
        return keys.length === 0 ? message : `${keys.join('.')}: ${message}`
      })
      const summary = `Cannot call ${method}, because argument ${i + 1} is invalid: ${problems.join('; ')}`
      throw argumentError(summary, '', args[i], result.issues)
    }
    return output
  }
  return results.some(isThenable)
    ? Promise.all(results.map((result) => Promise.resolve(result))).then(collect)
    : collect(results as SchemaResult<unknown>[])
}
