/** Commands of the key-value store and their encoding as log entries. */

/** A command must be deterministic: it has the same effect on every node (§2). */
export type Command =
  | { readonly op: 'put'; readonly key: string; readonly value: string }
  | { readonly op: 'delete'; readonly key: string }
  /** A missing key counts as 0. Not idempotent, so a lost or duplicated command shows in the total. */
  | { readonly op: 'increment'; readonly key: string; readonly by: number }
  /** Appends text to a list, without interpreting it. */
  | { readonly op: 'append'; readonly text: string }

/** Thrown when a command cannot be decoded. */
export class CommandError extends Error {
  override readonly name = 'CommandError'

  constructor(reason: string, cause?: unknown) {
    super(`Invalid command: ${reason}`, { cause })
  }
}

/** Encodes a command as JSON, which is easy to read in a log dump. */
export function encodeCommand(command: Command): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(command))
}

/** Decodes and validates a command. @throws CommandError if it is malformed */
export function decodeCommand(bytes: Uint8Array): Command {
  const value = parse(bytes)
  if (!isRecord(value)) throw new CommandError('expected an object')
  const { op, key, text } = value
  if (op === 'append') {
    if (typeof text !== 'string') throw new CommandError('`text` must be a string')
    return { op, text }
  }
  if (typeof key !== 'string' || key === '') throw new CommandError('`key` must be a non-empty string')
  if (op === 'delete') return { op, key }
  if (op === 'put') {
    if (typeof value['value'] !== 'string') throw new CommandError('`value` must be a string')
    return { op, key, value: value['value'] }
  }
  if (op === 'increment') {
    const by = value['by']
    if (!Number.isSafeInteger(by)) throw new CommandError('`by` must be an integer')
    return { op, key, by: by as number }
  }
  throw new CommandError('`op` must be put, delete, increment or append')
}

/** Formats a command for display. */
export function formatCommand(command: Command): string {
  if (command.op === 'append') return `"${command.text}"`
  if (command.op === 'put') return `put ${command.key}=${command.value}`
  return command.op === 'delete' ? `delete ${command.key}` : `increment ${command.key} by ${command.by}`
}

/** Formats an encoded command, or gives its size if it is malformed. */
export function formatData(data: Uint8Array): string {
  try {
    return formatCommand(decodeCommand(data))
  } catch (error) {
    if (error instanceof CommandError) return `${data.length} bytes`
    throw error
  }
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch (error) {
    throw new CommandError('malformed JSON', error)
  }
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
