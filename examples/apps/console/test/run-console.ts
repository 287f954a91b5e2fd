import { runScript } from '../script.ts'
import { Session } from '../session.ts'

export interface ConsoleResult {
  readonly out: readonly string[]
  readonly errors: readonly string[]
  readonly failed: number
  readonly session: Session
}

/** Runs a console script in this process and captures its output. */
export async function runConsole(script: string, nodes = 3, seed = 9): Promise<ConsoleResult> {
  const out: string[] = []
  const errors: string[] = []
  const session = new Session(nodes, seed, (line) => void out.push(line))
  const failed = await runScript(session, linesOf(script), {
    print: (line) => void out.push(line),
    printError: (line) => void errors.push(line),
  })
  return { out, errors, failed, session }
}

/** Runs a script and returns its output without the echoed commands. */
export async function outputOf(script: string, nodes = 3, seed = 9): Promise<readonly string[]> {
  const { out } = await runConsole(script, nodes, seed)
  return out.filter((line) => !line.startsWith('> '))
}

async function* linesOf(script: string): AsyncGenerator<Buffer> {
  yield* await Promise.resolve(script.split('\n').map((line) => Buffer.from(line.trim())))
}
