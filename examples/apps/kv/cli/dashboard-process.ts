/** Serves the live dashboard of `up` from a process of its own, so that it does not depend on any node. */

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { shutdownRequested } from './program.ts'

/** The distance from the first HTTP port. A fixed port lets an open page reload after the next `up`. */
const portOffset = 117

/** Starts the dashboard. Returns the line that tells the user its address, or why there is none. */
export async function startDashboard(basePort: number, endpoints: readonly string[]): Promise<string> {
  const program = process.argv[1] as string
  if (!program.endsWith('.ts')) return 'There is no dashboard, because a bundled build does not include it.'

  const main = join(program, '../dashboard-main.ts')
  // Detached, so that Ctrl-C does not interrupt it before it has removed its files.
  const child = spawn(process.execPath, [...process.execArgv, main, String(basePort + portOffset)], {
    detached: true,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  void shutdownRequested.then(() => child.stdin.destroy())
  for await (const page of createInterface(child.stdout))
    return `Open the dashboard at ${page}#live=${endpoints.join(',')}`
  return 'There is no dashboard, because its server has failed to start.'
}
