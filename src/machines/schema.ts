/** Validates arguments with any library that implements Standard Schema (https://standardschema.dev). */

import { argumentError } from '../core/errors.ts'
import { stringifyValue } from '../node/api/codecs.ts'
import { withoutFix } from '../node/api/errors.ts'
import { isThenable } from '../node/util/async.ts'

/** A schema of Zod, Valibot, ArkType or another library that implements Standard Schema, version 1. */
export interface StandardSchema<Output = unknown, Input = Output> {
  /** The part of the standard that quorate uses. */
  readonly '~standard': {
    /** Returns the valid value, or the issues. */
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    /** Exists only for type inference. */
    readonly types?: { readonly input: Input } | object | undefined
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

type Issue = NonNullable<SchemaResult<unknown>['issues']>[number]

/**
 * Returns the output of the schemas. It returns a promise only if a schema does, so that calls keep their order.
 * @throws UsageError, whose `cause` has the `message` and the `path` of each issue
 */
export function validateArguments(
  method: string,
  schemas: readonly (StandardSchema | undefined)[],
  args: readonly unknown[],
): unknown[] | Promise<unknown[]> {
  const results = schemas.map((schema, i) => schema?.['~standard'].validate(args[i]) ?? { value: args[i] })
  if (!results.some(isThenable)) return collect(method, args, results as SchemaResult<unknown>[])
  const pending = results.map((result) => Promise.resolve(result))
  return Promise.all(pending).then((settled) => collect(method, args, settled))
}

function collect(
  method: string,
  args: readonly unknown[],
  results: readonly SchemaResult<unknown>[],
): unknown[] {
  const output = results.map((result, i) => {
    if (result.issues === undefined) return result.value
    const issues = result.issues.map((issue) => withoutInput(issue, args[i]))
    const problems = issues.map(({ message, path }) =>
      path.length === 0 ? message : `${path.join('.')}: ${message}`,
    )
    const summary = `Cannot call ${method}, because argument ${i + 1} is invalid: ${problems.join('; ')}`
    throw argumentError(summary, '', args[i], issues)
  })
  return args.length > output.length ? [...output, ...args.slice(output.length)] : output
}

/** The issues of some libraries refer to the whole argument, and their messages quote the invalid part. A logger would print both. */
function withoutInput({ message, path = [] }: Issue, argument: unknown): { message: string; path: string[] } {
  const keys = path.map((segment) => String(typeof segment === 'object' ? segment.key : segment))
  const part = keys.reduce((parent, key) => (parent as Record<string, unknown> | null)?.[key], argument)
  const text = typeof part === 'string' || typeof part === 'number' ? String(part) : ''
  // A shorter text would match ordinary words and limits.
  if (text.length < 4) return { message, path: keys }
  return {
    message: message.replaceAll(text, '…').replaceAll(JSON.stringify(text).slice(1, -1), '…'),
    path: keys,
  }
}

/**
 * Names the argument that the codec cannot encode. The node's own error has a path within the whole call.
 * @throws UsageError if there is one
 */
export function assertEncodable(method: string, args: readonly unknown[]): void {
  for (const [i, argument] of args.entries())
    try {
      stringifyValue(argument)
    } catch (cause) {
      const summary = `Cannot call ${method}, because argument ${i + 1} is invalid. ${withoutFix(cause)}`
      throw argumentError(summary, 'Pass plain data', argument)
    }
}
