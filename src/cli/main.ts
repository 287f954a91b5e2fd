#!/usr/bin/env node
/** The `quorate-raft` executable. */

import { exitCodes } from './errors.ts'
import { run } from './run.ts'

// The first signal lets the command remove its partial files. A second one ends the process at once.
const interrupted = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => interrupted.abort())

process.stdout.on('error', ({ code }: NodeJS.ErrnoException) => {
  // A reader such as `head` may close the pipe early.
  if (code === 'EPIPE') return interrupted.abort()
  process.stderr.write(`quorate-raft: Cannot write the output: ${code}\n`)
  process.exit(exitCodes.failure)
})

process.exitCode = await run(process.argv.slice(2), process, interrupted.signal)
