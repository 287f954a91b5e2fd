/** Entry point of `npm run console`. */

import { createInterface } from 'node:readline'
import { createProgram, exitOnClosedPipe, integerArg, seedArg } from '../../../tools/support/arguments.ts'
import { pluralize } from '../../scenarios/format.ts'
import { runScript } from './script.ts'
import { Session } from './session.ts'
import { Prompt, runTerminal } from './terminal.ts'

const { nodes, seed, tickMs } = createProgram('npm run console --')
  .description(
    'An interactive in-memory Raft cluster; type `help` in it for its commands. In a terminal it ticks in real time. With input from a file or pipe, it runs each line and then ticks until the cluster is idle.',
  )
  .option('--nodes <count>', 'cluster size, 1 to 9', integerArg(1, 9), 3)
  .option('--seed <integer>', 'random seed; the same seed and script reproduce a session', seedArg, 9)
  .option('--tick-ms <ms>', 'tick interval in a terminal', integerArg(1, 10_000), 100)
  .addHelpText(
    'after',
    '\nExit code: 0 on success, 1 if a command in a script fails, 2 if the arguments\nare invalid.',
  )
  .parse()
  .opts<{ nodes: number; seed: number; tickMs: number }>()

exitOnClosedPipe()
const { stdin, stdout } = process
const isTerminal = stdin.isTTY && stdout.isTTY
const prompt = new Prompt(stdout)
const print = (line: string): void => (isTerminal ? prompt.print(line) : void stdout.write(`${line}\n`))
const session = new Session(nodes, seed, print)
print(`${pluralize(nodes, 'node')}, seed ${seed}; 'help' lists the commands`)

if (isTerminal) await runTerminal(session, prompt, { input: stdin, output: stdout, tickMs })
else {
  const failed = await runScript(session, readLines(), { print, printError: console.error })
  if (failed > 0) process.exitCode = 1
}

/** Latin-1 keeps every byte, whereas decoding as UTF-8 would silently replace the invalid ones. */
async function* readLines(): AsyncGenerator<Buffer> {
  const input = stdin.setEncoding('latin1')
  for await (const line of createInterface({ input, crlfDelay: Infinity })) yield Buffer.from(line, 'latin1')
}
