/** Reads a history file. See "History format" in README.md. */

import { z } from 'zod'
import { checkHistory, type Operation } from './history.ts'

const value = z.union(
  [z.string(), z.number(), z.boolean(), z.null()],
  'Expected a string, number, boolean or null',
)

const base = z.strictObject({
  client: z.union([z.string(), z.number()], 'Expected a string or a number'),
  key: z.string(),
  invoked: z.number(),
  returned: z.number().nullable(),
  failed: z.boolean().optional(),
  note: z.unknown().optional(),
})

const schema = z
  .discriminatedUnion('kind', [
    base.extend({ kind: z.literal('read'), output: value.optional() }),
    base.extend({ kind: z.literal('write'), input: value }),
    base.extend({
      kind: z.literal('cas'),
      input: z.strictObject({ from: value, to: value }),
      output: z.boolean().optional(),
    }),
  ])
  .refine(
    ({ invoked, returned }) => returned === null || returned >= invoked,
    '`returned` is before `invoked`',
  )
  .refine(
    ({ failed, returned }) => failed !== true || returned !== null,
    '`failed` requires `returned`, because an operation without a response may still take effect',
  )
  .refine(
    (op) => op.kind === 'write' || 'output' in op === (op.returned !== null && op.failed !== true),
    '`output` is required if the operation succeeded, and not allowed otherwise',
  )

/**
 * Parses NDJSON with one operation per line. Ignores blank lines and a byte order mark.
 * @throws Error with the line number if the history is malformed
 */
export function parseHistory(text: string): readonly Operation[] {
  const lines = text
    .split('\n')
    .map((line, i) => ({ json: line.trim(), location: `line ${i + 1}` }))
    .filter(({ json }) => json !== '')
  const operations = lines.map(({ json, location }) => {
    try {
      return schema.parse(JSON.parse(json)) as Operation
    } catch (error) {
      const [issue] = error instanceof z.ZodError ? error.issues : []
      const problem = issue === undefined ? 'Invalid JSON' : [...issue.path, issue.message].join(': ')
      throw new Error(`${location}: ${problem}, in ${json.slice(0, 200)}`, { cause: error })
    }
  })
  checkHistory(operations, (index) => lines[index]?.location ?? '')
  return operations
}
