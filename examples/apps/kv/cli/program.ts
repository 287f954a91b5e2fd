/** Process-level behavior of the command-line programs: signals, error output and exit codes. */

import type { Command } from 'commander'
import { exitOnClosedPipe } from '../../../../tools/support/arguments.ts'
import { UnreachableError } from '../client.ts'

/**
 * Thrown when a command ran and failed (exit code 1). Any other error means it could not run (exit code 2).
 */
export class CommandFailure extends Error {}

const shutdown = new AbortController()

/** Aborts on SIGINT, SIGTERM or SIGHUP. */
export const shutdownSignal = shutdown.signal

/** Resolves when `shutdownSignal` aborts. */
export const shutdownRequested = new Promise<void>((resolve) => {
  shutdownSignal.addEventListener('abort', () => resolve())
})

export function requestShutdown(): void {
  shutdown.abort(new Error('Interrupted'))
}

export async function runProgram(program: Command): Promise<void> {
  handleSignals()
  exitOnClosedPipe()
  program.addHelpText('afterAll', '\nExit codes: 0 success, 1 failure, 2 the command could not run.')
  try {
    await program.parseAsync()
  } catch (error) {
    console.error((error as Error).message)
    if (error instanceof UnreachableError)
      console.error('To start a cluster, run: npm run kv -- up --nodes 5')
    process.exitCode = error instanceof CommandFailure ? 1 : 2
  }
}

function handleSignals(): void {
  // A second signal forces an exit. One Ctrl-C can arrive twice, from the terminal and from a parent
  // process that forwards it, so immediate repeats do not count.
  let firstSignalAt: number | undefined
  for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP']) {
    process.on(signal, () => {
      firstSignalAt ??= performance.now()
      if (performance.now() - firstSignalAt > 500) process.exit(130)
      requestShutdown()
    })
  }

  // npm runs scripts in a shell that exits on SIGTERM without forwarding the signal.
  if (process.env['npm_lifecycle_event'] !== 'kv') return
  const parentPid = process.ppid
  setInterval(() => {
    if (process.ppid !== parentPid && !shutdownSignal.aborted) process.kill(process.pid, 'SIGTERM')
  }, 500).unref()
}
