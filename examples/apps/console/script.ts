/** Non-interactive mode: runs commands from a file or pipe. */

import { isUtf8 } from 'node:buffer'
import { pluralize } from '../../scenarios/format.ts'
import { InputError } from './command.ts'
import { execute, isBlank } from './execute.ts'
import type { Session } from './session.ts'

/** Longer than the election timeout (up to 19 ticks) and the quorum check, during which no state changes. */
const minIdleTicks = 30
const maxTicks = 2000

export interface ScriptOutput {
  readonly print: (line: string) => void
  readonly printError: (line: string) => void
}

/** Runs a script and returns the number of commands that failed. */
export async function runScript(
  session: Session,
  lines: AsyncIterable<Buffer>,
  output: ScriptOutput,
): Promise<number> {
  let [lineNumber, failed] = [0, 0]
  settle(session)
  for await (const bytes of lines) {
    const line = bytes.toString()
    lineNumber++
    if (line.trim() === '') continue
    output.print(`> ${line.trim()}`)
    // A comment must not advance the time.
    if (isBlank(line)) continue
    try {
      if (!isUtf8(bytes)) throw new InputError('the input is not UTF-8; save it as UTF-8')
      if (execute(session, line, output.print) === 'quit') break
      settle(session)
    } catch (error) {
      if (!(error instanceof InputError)) throw error
      failed++
      output.print(`! line ${lineNumber}: ${error.message}`)
    }
  }
  if (failed > 0) output.printError(`${pluralize(failed, 'command')} failed`)
  return failed
}

/** Ticks until the cluster is idle, then times out the operations that are still pending. */
function settle(session: Session): void {
  const { cluster } = session
  const end = cluster.now + maxTicks
  let [idleTicks, previousDigest] = [0, '']
  while (idleTicks < minIdleTicks + 6 * session.maxLatency && cluster.now < end) {
    session.tick()
    const { digest } = session
    idleTicks = digest === previousDigest ? idleTicks + 1 : 0
    previousDigest = digest
  }
  session.expirePending()
}
