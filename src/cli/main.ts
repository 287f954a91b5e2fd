#!/usr/bin/env node
/** The `quorate-raft` executable. */

import { fstatSync, writeFileSync } from 'node:fs'
import { CommandError, exitCodes } from './errors.ts'
import { findCommand, run } from './run.ts'
import type { Io } from './terminal.ts'

const argv = process.argv.slice(2)

// A signal interrupts the command, which can then remove its partial files. The process ends at once if the
// signal is repeated, or if the command has finished and only its output is pending.
const interrupted = new AbortController()
let hasFinished = false
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.once(signal, () => (hasFinished ? process.exit(exitCodes.interrupted) : interrupted.abort()))

process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  // A reader such as `head` may close the pipe early.
  if (error.code === 'EPIPE') return interrupted.abort(error)
  process.stderr.write(`quorate-raft: Cannot write the output: ${error.code}\n`)
  process.exit(findCommand(argv)?.outputErrorExitCode ?? exitCodes.failure)
})
// Standard error may be on the same full disk. Unhandled, its error would replace the exit code.
process.stderr.on('error', () => {})

/** Replaces `process.stdout` for a file, because that stream ignores the short write of a full disk. */
const outputFile: Io['stdout'] = {
  write(text, callback) {
    try {
      writeFileSync(process.stdout.fd, text)
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException
      throw new CommandError(code, `Cannot write the output: ${code}`)
    }
    // A turn of the event loop lets a signal arrive during a long output.
    if (callback !== undefined) setImmediate(callback)
  },
}

const stats = fstatSync(process.stdout.fd)
const isStream = process.stdout.isTTY || stats.isFIFO() || stats.isSocket()
const io: Io = {
  // Node.js opens standard input at the first access.
  get stdin() {
    return process.stdin
  },
  stdout: isStream ? process.stdout : outputFile,
  stderr: process.stderr,
  env: process.env,
}

process.exitCode = await run(argv, io, interrupted.signal)
hasFinished = true
// Output that nobody reads would keep the process alive.
if (interrupted.signal.aborted && process.stdout.writableLength > 0) process.exit()
