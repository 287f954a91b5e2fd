/** Validates arguments with any library that implements Standard Schema (https://standardschema.dev). */

import { argumentError, OptionsError } from '../../core/errors.ts'
import { withoutFix } from '../../common/errors.ts'
import { copyValue } from '../../common/plain-data.ts'
import { isThenable, promiseTry } from '../../common/async.ts'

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

interface SchemaOwner {
  readonly name: string
  reportException(label: string, error: unknown): Error
}

/** What a schema has returned, in a form that is safe to read. */
type Verdict = { readonly value: unknown } | Error

/**
 * Returns the output of the schemas. It returns a promise only if a schema does, so that calls keep their order.
 * @throws UsageError with `issues`, or HandlerError if a schema fails
 */
export function validateArguments(
  owner: SchemaOwner,
  method: string,
  schemas: readonly (StandardSchema | undefined)[] | undefined,
  args: unknown[],
): unknown[] | Promise<unknown[]> {
  if (schemas === undefined) return args
  const verdicts = schemas.map((schema, i): Verdict | Promise<Verdict> => {
    if (schema === undefined) return { value: args[i] }
    try {
      const result = runSchema(schema, args[i])
      if (!isThenable(result)) return toVerdict(owner, method, args, i, result)
      return promiseTry(() => result)
        .then((settled) => toVerdict(owner, method, args, i, settled))
        .catch((error: unknown) => toFailure(owner, method, error))
    } catch (error) {
      return toFailure(owner, method, error)
    }
  })
  if (!verdicts.some(isThenable)) return collect(args, verdicts as Verdict[])
  return Promise.all(verdicts.map(async (verdict) => verdict)).then((settled) => collect(args, settled))
}

interface ZodResult {
  readonly value: unknown
  readonly issues: readonly unknown[]
}

/** The parts of a schema of Zod that {@link runSchema} uses. */
interface ZodSchema {
  readonly '~standard': { readonly vendor?: string }
  /** Zod 3 lacks it. */
  readonly _zod?: { run(input: ZodResult, options: { async: true }): ZodResult | Promise<ZodResult> }
  safeParseAsync(value: unknown): Promise<{ data?: unknown; error?: { issues: readonly Issue[] } }>
}

/**
 * The standard `validate` of Zod starts synchronously, and drops the promise of an asynchronous refinement. If an argument made
 * that refinement throw, the unhandled rejection would end the process, and the client would try the next member.
 * `safeParseAsync` alone would delay synchronous schemas too, and so change the order of calls. Zod 3 offers nothing else.
 */
export function runSchema<T>(
  schema: StandardSchema<T>,
  value: unknown,
): SchemaResult<T> | Promise<SchemaResult<T>> {
  const zod = schema as StandardSchema<T> & ZodSchema
  if (zod['~standard'].vendor !== 'zod') return schema['~standard'].validate(value)
  if (zod['_zod'] === undefined) return parseAsync(zod, value)
  const result = zod['_zod'].run({ value, issues: [] }, { async: true })
  // The issues of `run` have no messages, so an invalid value is validated again.
  if (!(result instanceof Promise))
    return result.issues.length === 0 ? { value: result.value as T } : schema['~standard'].validate(value)
  return result.then((settled) =>
    settled.issues.length === 0 ? { value: settled.value as T } : parseAsync(zod, value),
  )
}

async function parseAsync<T>(zod: ZodSchema, value: unknown): Promise<SchemaResult<T>> {
  const { data, error } = await zod.safeParseAsync(value)
  return error === undefined ? { value: data as T } : { issues: error.issues }
}

function toVerdict(
  owner: SchemaOwner,
  method: string,
  args: readonly unknown[],
  index: number,
  result: SchemaResult<unknown>,
): Verdict {
  if (result.issues === undefined) return { value: result.value }
  const issues = result.issues.slice(0, 100).map((issue) => withoutInput(issue, args[index]))
  const problems = issues
    .slice(0, 10)
    .map(({ message, path }) => (path.length === 0 ? message : `${path.join('.')}: ${message}`).slice(0, 500))
  const summary = `Cannot call ${owner.name}.${method}, because argument ${index + 1} is invalid: ${problems.join('; ')}`
  return Object.assign(argumentError(summary, '', args[index]), { issues })
}

function toFailure(owner: SchemaOwner, method: string, error: unknown): Error {
  try {
    // The schemas of the built-in machines report an invalid option in this way.
    if (error instanceof Error && error instanceof OptionsError) return error
  } catch {
    // A Proxy may throw, and is reported like any other value.
  }
  return owner.reportException(`A schema of ${owner.name}.${method}`, error)
}

function collect(args: readonly unknown[], verdicts: readonly Verdict[]): unknown[] {
  const output = verdicts.map((verdict) => {
    if (verdict instanceof Error) throw verdict
    return verdict.value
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

/** @throws UsageError that names the argument, if the codec cannot encode one */
export function copyArguments(method: string, args: readonly unknown[]): unknown[] {
  return args.map((argument, i) => {
    try {
      return copyValue(argument)
    } catch (cause) {
      const summary = `Cannot call ${method}, because argument ${i + 1} is invalid. ${withoutFix(cause)}`
      throw argumentError(summary, 'Pass plain data', argument)
    }
  })
}
