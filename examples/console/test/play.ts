/** A session of the console in this process: a script in, what it says out. */

import { runScript } from '../script.ts'
import { Session } from '../session.ts'

/** What came of it. */
export interface Played {
  readonly out: readonly string[]
  readonly errors: readonly string[]
  readonly failed: number
  readonly session: Session
}

/** Plays a script, one command to a line. */
export async function play(script: string, nodes = 3, seed = 9): Promise<Played> {
  const out: string[] = []
  const errors: string[] = []
  const session = new Session(nodes, seed, (line) => void out.push(line))
  const failed = await runScript(session, linesOf(script), {
    say: (line) => void out.push(line),
    complain: (line) => void errors.push(line),
  })
  return { out, errors, failed, session }
}

/** What the commands answered, without what was asked. */
export async function answers(script: string, nodes = 3, seed = 9): Promise<readonly string[]> {
  const { out } = await play(script, nodes, seed)
  return out.filter((line) => !line.startsWith('> '))
}

async function* linesOf(script: string): AsyncGenerator<string> {
  yield* await Promise.resolve(script.split('\n').map((line) => line.trim()))
}
