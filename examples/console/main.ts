/** Entry point of `npm run console`. */

import { createInterface } from 'node:readline'

import { pluralize } from '../scenarios/format.ts'
import { parseOptions, usage } from './options.ts'
import { runScript } from './script.ts'
import { Session } from './session.ts'
import { Prompt, runTerminal } from './terminal.ts'

const { stdin, stdout, stderr } = process

// Exit quietly when the reader closes the pipe, as `head` does.
stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error
  process.exit()
})

async function run(nodes: number, seed: number, tickMs: number): Promise<number> {
  const isTerminal = stdin.isTTY && stdout.isTTY
  const prompt = new Prompt(stdout)
  const print = (line: string): void => {
    if (isTerminal) prompt.print(line)
    else stdout.write(`${line}\n`)
  }
  const printError = (line: string): void => {
    stderr.write(`${line}\n`)
  }
  const session = new Session(nodes, seed, print)
  print(`${pluralize(nodes, 'node')}, seed ${seed}; 'help' lists the commands`)
  if (!isTerminal) {
    const lines = createInterface({ input: stdin, crlfDelay: Infinity })
    return (await runScript(session, lines, { print, printError })) === 0 ? 0 : 1
  }
  await runTerminal(session, prompt, { input: stdin, output: stdout, tickMs })
  return 0
}

const options = parseOptions(process.argv.slice(2))
if (options.kind === 'help') {
  for (const line of usage) stdout.write(`${line}\n`)
} else if (options.kind === 'error') {
  stderr.write(`error: ${options.message}\n`)
  process.exitCode = 2
} else process.exitCode = await run(options.nodes, options.seed, options.tickMs)
