/** Entry point of `npm run demo`. */

import { styleText } from 'node:util'
import { exitOnClosedPipe } from '../../tools/support/arguments.ts'
import { runCli } from './cli.ts'
import { scenarios } from './scenarios/index.ts'

const { stdout, stderr } = process

exitOnClosedPipe()
process.exitCode = await runCli(process.argv.slice(2), scenarios, {
  out: (line) => stdout.write(`${line}\n`),
  error: (line) => stderr.write(`${line}\n`),
  // Use color only on a terminal. `validateStream` honors NO_COLOR.
  colorize: (style, text) =>
    stdout.isTTY ? styleText(style, text, { stream: stdout, validateStream: true }) : text,
})
