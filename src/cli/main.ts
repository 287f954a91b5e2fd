#!/usr/bin/env node
/** The `quorate-raft` executable. */

import { run } from './run.ts'

// The first signal lets the command remove its partial files. A second one ends the process at once.
const interrupted = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => interrupted.abort())

// A reader such as `head` may close the pipe early.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error
  interrupted.abort()
})

process.exitCode = await run(process.argv.slice(2), process, interrupted.signal)
