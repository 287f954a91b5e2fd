/** The demo command, independent of `process` so that tests can call it directly. */

import { RaftError } from 'quorate'

import { jsonOutput } from './output/json.ts'
import { helpText, listText, parseOptions } from './options.ts'
import { runInRealTime } from './real-time.ts'
import { type Output, runScenario, type Scenario } from './scenario.ts'
import { type Colorize, textOutput, type Write } from './output/text.ts'
import { verboseOutput } from './output/verbose.ts'

export interface Terminal {
  readonly out: Write
  readonly error: Write
  readonly colorize: Colorize
}

/** Runs the demo. Returns the exit code: 0 on success, 1 if the scenario fails, 2 for invalid arguments. */
export function runCli(
  args: readonly string[],
  scenarios: readonly [Scenario, ...Scenario[]],
  terminal: Terminal,
): 0 | 1 | 2 | Promise<0 | 1> {
  const options = parseOptions(args, scenarios)
  switch (options.kind) {
    case 'error':
      terminal.error(`error: ${options.message}`)
      return 2
    case 'help':
      for (const line of helpText(scenarios)) terminal.out(line)
      return 0
    case 'list':
      for (const line of listText(scenarios)) terminal.out(line)
      return 0
    case 'real-time':
      return runInRealTime(options.nodes, options.directory, terminal.out).then(
        () => 0,
        (error: unknown) => {
          if (!(error instanceof RaftError)) throw error
          terminal.error(`error: ${error.message}`)
          return 1
        },
      )
    case 'run': {
      const output = createOutput(options.output, terminal)
      return runScenario(options.scenario, options.nodes, options.seed, output).passed ? 0 : 1
    }
    default:
      return options satisfies never
  }
}

function createOutput(kind: 'text' | 'verbose' | 'json', { out, error, colorize }: Terminal): Output {
  if (kind === 'json') return jsonOutput(out, error)
  return kind === 'verbose' ? verboseOutput(out, colorize) : textOutput(out, colorize)
}
