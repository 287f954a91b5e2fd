import type { PendingOperation, Session } from './session.ts'

export interface CommandResult {
  /** Printed immediately. */
  readonly lines: readonly string[]
  readonly pending?: PendingOperation
  /** Whether to end the session. */
  readonly shouldQuit?: boolean
}

/** A console command. */
export interface Command {
  readonly name: string
  /** The syntax, such as `read KEY [NODE]`. */
  readonly usage: string
  readonly summary: string
  /** The forms of the command, for `help NAME`. */
  readonly examples?: readonly (readonly [input: string, effect: string])[]
  /** Extra paragraphs for `help NAME`. */
  readonly details?: readonly string[]
  /**
   * @param args - The arguments, split on whitespace.
   * @param text - The arguments as typed.
   * @throws InputError if the command is invalid or rejected
   */
  run(session: Session, args: readonly string[], text: string): CommandResult
  /** Returns tab completions for the last argument. */
  complete?(session: Session, args: readonly string[]): readonly string[]
}

/** An invalid or rejected command. The one-line message is shown to the user. */
export class InputError extends Error {
  override readonly name = 'InputError'
}

/** Truncates user input and replaces unprintable characters, for use in an error message. */
export function sanitize(text: string): string {
  const plain = text.replace(/[^\p{L}\p{N}\p{P}\p{S} ]/gu, '?')
  return plain.length > 40 ? `${plain.slice(0, 40)}…` : plain
}
