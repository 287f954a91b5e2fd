/** Executes and completes input lines. */

import { InputError, type CommandResult } from './command.ts'
import { findCommand } from './commands/help.ts'
import { commands } from './commands/index.ts'
import { splitCommands } from './quoting.ts'
import type { Session } from './session.ts'

const maxLineLength = 1000

/**
 * Runs the commands on a line, separated by ` ; `, within one tick. Ignores blank lines and `#` comments.
 * @throws InputError at the first command that fails; earlier commands keep their effect
 */
export function execute(session: Session, line: string, print: (line: string) => void): 'continue' | 'quit' {
  const text = line.trim()
  if (isBlank(text)) return 'continue'
  if (text.includes('\0')) throw new InputError('the input is UTF-16 or binary; save it as UTF-8')
  if (text.length > maxLineLength)
    throw new InputError(`line too long: ${text.length} characters, limit ${maxLineLength}`)
  if (/\p{Cc}/u.test(text.replaceAll('\t', ' '))) throw new InputError('control characters are not allowed')
  for (const command of splitCommands(text)) {
    if (isBlank(command)) continue
    const { lines, pending, shouldQuit } = executeOne(session, command.trim())
    for (const output of lines) print(output)
    if (pending !== undefined) session.waitFor(pending)
    if (shouldQuit === true) return 'quit'
  }
  return 'continue'
}

/** Returns whether a line has no command. */
export function isBlank(line: string): boolean {
  return /^\s*(#|$)/.test(line)
}

function executeOne(session: Session, text: string): CommandResult {
  const [name = '', ...args] = text.split(/\s+/)
  return findCommand(commands, name).run(session, args, text.slice(name.length).trim())
}

/** Returns the completions and the word being completed, as `readline` expects. */
export function complete(session: Session, line: string): [string[], string] {
  const args = (splitCommands(line).at(-1) ?? '').trimStart().split(/\s+/)
  const word = args.at(-1) ?? ''
  const command = commands.find(({ name }) => name === args[0])
  const choices =
    args.length <= 1 ? commands.map(({ name }) => name) : (command?.complete?.(session, args.slice(1)) ?? [])
  const matches = choices.filter((choice) => choice.startsWith(word))
  return [matches.length === 1 ? [`${matches[0]} `] : matches, word]
}
