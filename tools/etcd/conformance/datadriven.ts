/**
 * Parses the cockroachdb/datadriven script format: a command line, optional input, `----`, and the expected
 * output.
 */

/** An argument: a bare word (`values` is null) or `key=value`, `key=(value, value)`. */
export interface Arg {
  readonly key: string
  readonly values: readonly string[] | null
}

/** One command of a script with its expected output. */
export interface Case {
  /** The 1-based line number of the command. */
  readonly line: number
  /** The unparsed command line. */
  readonly text: string
  readonly command: string
  readonly args: readonly Arg[]
  readonly input: string
  readonly expected: string
  /** The 0-based line range from the first separator to the end of the output. `to` is exclusive. */
  readonly span: { readonly from: number; readonly to: number }
}

/** A syntax error in a script. */
export class ScriptError extends Error {
  override readonly name = 'ScriptError'
  readonly line: number

  constructor(line: number, message: string) {
    super(message)
    this.line = line
  }
}

const separator = '----'

/** Parses a script into its commands. Throws {@link ScriptError}. */
export function parseScript(text: string): readonly Case[] {
  const lines = text.split(/\r?\n/)
  const cases: Case[] = []
  for (let index = 0; index < lines.length;) {
    const command = (lines[index] as string).trim()
    if (command === '' || command.startsWith('#')) {
      index++
      continue
    }
    const next = parseCase(lines, index)
    cases.push(next)
    index = next.span.to
  }
  return cases
}

/** Returns the script with the expected output of each case replaced. */
export function withOutputs(text: string, cases: readonly Case[], outputs: readonly string[]): string {
  const lines = text.split('\n')
  const parts: string[] = []
  let index = 0
  cases.forEach(({ span }, i) => {
    const output = (outputs[i] ?? '').trimEnd().split('\n')
    parts.push(...lines.slice(index, span.from))
    // A blank line ends the output unless the separators are doubled.
    if (output.some((line) => line.trim() === ''))
      parts.push(separator, separator, ...output, separator, separator)
    else parts.push(separator, ...output)
    index = span.to
  })
  parts.push(...lines.slice(index))
  return parts.join('\n')
}

function parseCase(lines: readonly string[], index: number): Case {
  const text = (lines[index] as string).trim()
  const [first, ...args] = parseLine(text, index + 1)
  const from = lines.indexOf(separator, index + 1)
  if (from < 0) throw new ScriptError(index + 1, `no ${separator} follows the command`)
  const input = lines
    .slice(index + 1, from)
    .join('\n')
    .trim()
  const doubled = lines[from + 1] === separator
  const { output, to } = doubled ? readDelimitedOutput(lines, from + 2) : readPlainOutput(lines, from + 1)
  return {
    line: index + 1,
    text,
    command: first?.key ?? '',
    args,
    input,
    expected: output.join('\n'),
    span: { from, to },
  }
}

interface Output {
  readonly output: readonly string[]
  readonly to: number
}

/** Reads output up to the first blank line. */
function readPlainOutput(lines: readonly string[], start: number): Output {
  let to = start
  while (to < lines.length && (lines[to] as string).trim() !== '') to++
  return { output: lines.slice(start, to), to }
}

/** Reads output up to the next doubled separator. A single separator is part of the output. */
function readDelimitedOutput(lines: readonly string[], start: number): Output {
  for (let index = start; index + 1 < lines.length; index++) {
    if (lines[index] === separator && lines[index + 1] === separator)
      return { output: lines.slice(start, index), to: index + 2 }
  }
  throw new ScriptError(start, `missing the closing doubled ${separator}`)
}

/** Splits a command line into arguments. The first is the command name. */
export function parseLine(text: string, line = 1): readonly Arg[] {
  const args: Arg[] = []
  let rest = text.trim()
  while (rest !== '') {
    // As in the Go parser, only a space separates words. A tab does not.
    const key = (/^[^ =]*/.exec(rest) as RegExpExecArray)[0]
    if (key === '') throw new ScriptError(line, `expected the name of an argument at "${rest}"`)
    rest = rest.slice(key.length)
    if (!rest.startsWith('=')) args.push({ key, values: null })
    else {
      const { values, length } = parseValues(rest.slice(1), line)
      args.push({ key, values })
      rest = rest.slice(1 + length)
    }
    if (rest !== '' && !rest.startsWith(' ')) throw new ScriptError(line, `expected a space before "${rest}"`)
    rest = rest.trimStart()
  }
  return args
}

function parseValues(rest: string, line: number): { values: readonly string[]; length: number } {
  if (!rest.startsWith('(')) {
    const value = (/^[^ ]*/.exec(rest) as RegExpExecArray)[0]
    return { values: [value], length: value.length }
  }
  const values: string[] = []
  let depth = 0
  let start = 1
  for (let index = 0; index < rest.length; index++) {
    const char = rest[index]
    if (char === '(') depth++
    if (char === ')') depth--
    if (depth === 0 || (depth === 1 && char === ',')) {
      values.push(rest.slice(start, index).trim())
      start = index + 1
    }
    if (depth === 0) return { values: isEmpty(values) ? [] : values, length: index + 1 }
  }
  throw new ScriptError(line, `unclosed parenthesis in "${rest}"`)
}

function isEmpty(values: readonly string[]): boolean {
  return values.length === 1 && values[0] === ''
}
