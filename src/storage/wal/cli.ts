#!/usr/bin/env node
/** The `quorate-wal` command. */

import { existsSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { describeCause } from '../../core/errors.ts'
import { runSync } from '../fs/steps.ts'
import { inspect } from './inspect.ts'
import { nodeFileSystem } from '../fs/node-fs.ts'
import { WalError } from '../fs/wal-error.ts'

const usage = `Usage: quorate-wal inspect DIR [--records] [--log NAME] [--all]

Summarizes a write-ahead log and reports damage, without modifying it.

  --records   Also print each record
  --log NAME  Show only this log of a host. The name of a group selects its replica
  --all       List all logs of a host instead of the 50 largest

Exit status: 0 if the log is intact, 1 if it is damaged, 2 if it cannot be inspected.
`

function main(): number {
  const options = {
    records: { type: 'boolean', default: false },
    log: { type: 'string' },
    all: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h' },
  } as const
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  if (values.help === true) {
    process.stdout.write(usage)
    return 0
  }
  const [command, directory, ...rest] = positionals
  if (command !== 'inspect' || directory === undefined || rest.length > 0)
    throw new Error('Expected the command `inspect` and one directory')
  // `openNode` and `openHost` keep the log in a subdirectory.
  const { lines, isIntact } = runSync(
    nodeFileSystem,
    inspect(existsSync(`${directory}/raft`) ? `${directory}/raft` : directory, values),
  )
  process.stdout.write(`${lines.join('\n')}\n`)
  return isIntact ? 0 : 1
}

// A reader such as `head` may close the pipe early.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error
  process.exit()
})
try {
  process.exitCode = main()
} catch (error) {
  process.stderr.write(`${describeCause(error)}\n${error instanceof WalError ? '' : `\n${usage}`}`)
  process.exitCode = 2
}
