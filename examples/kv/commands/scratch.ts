/** The folder of a command that runs a cluster of its own. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ExitCode, Terminal } from './command.ts'

/** Runs something in a new temporary folder, which stays only after a failure, to be looked into. */
export async function inScratch(
  name: string,
  terminal: Terminal,
  run: (directory: string) => Promise<ExitCode>,
): Promise<ExitCode> {
  const directory = mkdtempSync(join(tmpdir(), `quorate-${name}-`))
  let code: ExitCode = 2
  try {
    code = await run(directory)
    return code
  } finally {
    if (code === 0 || readdirSync(directory).length === 0) rmSync(directory, { recursive: true })
    else terminal.error(`logs and data stay in ${directory}`)
  }
}
