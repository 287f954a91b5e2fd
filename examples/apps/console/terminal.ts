/** Interactive mode: a prompt with history and completion while the cluster ticks in real time. */

import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { InputError } from './command.ts'
import { complete, execute } from './execute.ts'
import type { Session } from './session.ts'

export interface TerminalOptions {
  readonly input: Readable
  readonly output: Writable
  readonly tickMs: number
}

/** Prints output without disturbing the line being typed. */
export class Prompt {
  #redraw: () => void = () => {}
  readonly #output: Writable

  constructor(output: Writable) {
    this.#output = output
  }

  /** Prints a line above the prompt. */
  print(line: string): void {
    this.#output.write(`\r\u001b[K${line}\n`)
    this.#redraw()
  }

  /** Calls `redraw` after each printed line until {@link close}. */
  open(redraw: () => void): void {
    this.#redraw = redraw
  }

  close(): void {
    this.#redraw = () => {}
  }
}

/** Runs the prompt until the user quits or the input ends. */
export function runTerminal(
  session: Session,
  prompt: Prompt,
  { input, output, tickMs }: TerminalOptions,
): Promise<void> {
  const readline = createInterface({
    input,
    output,
    prompt: 'raft> ',
    completer: (line: string) => complete(session, line),
    terminal: true,
    historySize: 200,
    removeHistoryDuplicates: true,
  })
  const tickTimer = setInterval(() => {
    session.tick()
  }, tickMs)
  return new Promise((resolve) => {
    readline.on('line', (line) => {
      // Redraw the prompt once, after all of the command's output.
      prompt.close()
      const shouldQuit = handleLine(session, prompt, line)
      if (shouldQuit) return readline.close()
      prompt.open(() => {
        readline.prompt(true)
      })
      readline.prompt()
    })

    // Ctrl-C clears the line, or exits if the line is empty.
    readline.on('SIGINT', () => {
      if (readline.line === '') return readline.close()
      readline.write(null, { ctrl: true, name: 'e' })
      readline.write(null, { ctrl: true, name: 'u' })
    })

    readline.on('close', () => {
      clearInterval(tickTimer)
      prompt.close()
      output.write('\n')
      resolve()
    })

    prompt.open(() => {
      readline.prompt(true)
    })
    readline.prompt()
  })
}

/** Executes a line and returns whether the user quit. */
function handleLine(session: Session, prompt: Prompt, line: string): boolean {
  try {
    return (
      execute(session, line, (text) => {
        prompt.print(text)
      }) === 'quit'
    )
  } catch (error) {
    if (!(error instanceof InputError)) throw error
    prompt.print(error.message)
    return false
  }
}
