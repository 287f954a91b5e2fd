/** The text of `--help`. */

import { type Command, type Commands, connectionOptions, type OptionName, options } from './command.ts'
import { style, wrap } from './terminal.ts'

const optionColumnWidth = 27
const commandColumnWidth = 17

function flag(name: OptionName): string {
  return `--${name} ${options[name].value ?? ''}`.trim()
}

function optionLines(names: readonly OptionName[]): string[] {
  return names.flatMap((name) => wrap(options[name].help, `  ${flag(name).padEnd(optionColumnWidth)}`))
}

function sectionLines(title: string, commands: Commands): string[] {
  const lines = Object.entries(commands).flatMap(([name, { summary }]) =>
    wrap(summary, `  ${name.padEnd(commandColumnWidth)}`),
  )
  return ['', style('bold', title), ...lines]
}

export function usageOf(name: string, { args, requiredOptions = [] }: Command): string {
  return ['quorate-raft', name, ...args, ...requiredOptions.map(flag)].join(' ')
}

export function generalHelp(sections: Readonly<Record<string, Commands>>): string[] {
  return [
    'Usage: quorate-raft COMMAND [OPTIONS]',
    '',
    'Shows and operates the cluster of any service that embeds quorate.',
    ...Object.entries(sections).flatMap(([title, commands]) => sectionLines(title, commands)),
    '',
    style('bold', 'Connection'),
    ...optionLines(connectionOptions),
    '',
    ...wrap(
      'Each of these can be set in the environment, as in QUORATE_ENDPOINTS. The secret itself can be in QUORATE_SECRET. All commands accept --json. NO_COLOR turns colors off.',
    ),
    '',
    ...wrap(
      'The exit code is 0 for success, 1 if the command failed or found a problem, and 2 if it could not run.',
    ),
    '',
    'Run `quorate-raft COMMAND --help` for an example, and `quorate-raft --version`.',
  ]
}

export function commandHelp(name: string, command: Command): string[] {
  return [
    `Usage: ${usageOf(name, command)} [OPTIONS]`,
    '',
    ...wrap(`${command.summary}. ${command.details}`),
    '',
    style('bold', 'Options'),
    ...optionLines([...command.options, 'json']),
    '',
    style('bold', 'Example'),
    `  quorate-raft ${command.example}`,
  ]
}
