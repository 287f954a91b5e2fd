/** The demo command, independent of `process` so that tests can call it directly. */

import { Argument, Command, CommanderError, Option } from 'commander'
import { RaftError } from 'quorate-raft'
import { integerArg, seedArg } from '../../tools/support/arguments.ts'
import { ExpectationError } from './expect.ts'
import { formatTable } from './format.ts'
import { jsonOutput } from './output/json.ts'
import { readyOutput } from './output/ready.ts'
import { type Colorize, textOutput, type Write } from './output/text.ts'
import { verboseOutput } from './output/verbose.ts'
import { runInRealTime } from './real-time.ts'
import { runScenario, type Scenario } from './scenario.ts'

export interface Terminal {
  readonly out: Write
  readonly error: Write
  readonly colorize: Colorize
}

interface Options {
  readonly nodes?: number
  readonly seed: number
  readonly verbose?: true
  readonly ready?: true
  readonly json?: true
  readonly realTime?: true
  readonly data?: string
  readonly list?: true
}

type Scenarios = readonly [Scenario, ...Scenario[]]

/** With this seed and the default cluster sizes, only the split-vote scenario has a split vote. */
const defaultSeed = 11

const notes = `§5.2 cites "In Search of an Understandable Consensus Algorithm", extended version (raft.github.io).
thesis §9.6 cites Ongaro’s dissertation.

Exit code: 0 if all checks pass, 1 if a check fails, 2 if the arguments are invalid.`

/** Runs the demo, and returns the exit code. */
export async function runCli(
  args: readonly string[],
  scenarios: Scenarios,
  terminal: Terminal,
): Promise<0 | 1 | 2> {
  const names = scenarios.map(({ name }) => name)
  const program = new Command('npm run demo --')
    .description('Runs a scenario on an in-memory Raft cluster.')
    .addArgument(new Argument('[scenario]').choices(names).default(names[0]))
    .option('--nodes <count>', 'cluster size; the allowed sizes depend on the scenario', integerArg(1, 9))
    .option('--seed <integer>', 'random seed; the same seed reproduces a run', seedArg, defaultSeed)
    .option('--verbose', 'log every state change, message, vote and commit')
    .addOption(
      new Option('--ready', 'show each Ready: what the node sends, stores and applies').conflicts('verbose'),
    )
    .addOption(new Option('--json', 'print every event as a line of JSON').conflicts(['verbose', 'ready']))
    .addOption(
      realTimeOption('--real-time', `run one task per node, on real timers (${realTimeNames(scenarios)})`),
    )
    .addOption(
      realTimeOption('--data <directory>', 'the same, with logs in files that the next run continues'),
    )
    .option('--list', 'list the scenarios')
    .addHelpText('after', `\nScenarios:\n${formatScenarios(scenarios)}\n\n${notes}`)
    .configureOutput({
      writeOut: (text) => terminal.out(text.trimEnd()),
      writeErr: (text) => terminal.error(text.trimEnd()),
    })
    .exitOverride()
  try {
    return await run(program.parse(args, { from: 'user' }), scenarios, terminal)
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2
    if (!(error instanceof RaftError || error instanceof ExpectationError)) throw error
    terminal.error(`${error instanceof RaftError ? 'error' : 'check failed'}: ${error.message}`)
    return 1
  }
}

async function run(
  program: Command,
  scenarios: Scenarios,
  { out, error, colorize }: Terminal,
): Promise<0 | 1> {
  const scenario = scenarios.find(({ name }) => name === program.args[0]) ?? scenarios[0]
  const { default: defaultNodes, allowed, reason } = scenario.nodes
  const { nodes = defaultNodes, seed, verbose, ready, json, realTime, data, list } = program.opts<Options>()
  if (!allowed.includes(nodes)) {
    program.error(
      `error: --nodes of ${scenario.name} must be one of ${allowed.join(', ')} (${reason}), got ${nodes}`,
    )
  }
  if (list) out(formatScenarios(scenarios))
  else if (realTime || data !== undefined) {
    const script =
      scenario.runInRealTime ??
      program.error(`error: --real-time and --data run only these scenarios: ${realTimeNames(scenarios)}`)
    await runInRealTime(script, nodes, data, out)
  } else {
    const narrated = ready ? readyOutput : verbose ? verboseOutput : textOutput
    const output = json ? jsonOutput(out, error) : narrated(out, colorize)
    if (!runScenario(scenario, nodes, seed, output).passed) return 1
  }
  return 0
}

function realTimeOption(flags: string, description: string): Option {
  return new Option(flags, description).conflicts(['seed', 'verbose', 'ready', 'json'])
}

function realTimeNames(scenarios: Scenarios): string {
  return scenarios
    .flatMap((scenario) => (scenario.runInRealTime === undefined ? [] : scenario.name))
    .join(', ')
}

function formatScenarios(scenarios: Scenarios): string {
  const rows = scenarios.map(({ name, summary }) => [name, summary])
  return formatTable(rows, '  ').join('\n')
}
