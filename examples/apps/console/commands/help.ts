import { checkArgCount } from '../arguments.ts'
import { type Command, InputError, sanitize } from '../command.ts'
import { wrap, wrapTable } from '../wrap.ts'

/** Creates the `help` command. The caller may add it to `commands` afterward. */
export function createHelp(commands: readonly Command[]): Command {
  return {
    name: 'help',
    usage: 'help [COMMAND]',
    summary: 'list the commands, or describe one',
    run(_session, args) {
      checkArgCount(args, 0, 1, 'help [COMMAND]')
      if (args[0] === undefined) return { lines: formatCommandList(commands) }
      return { lines: formatCommandHelp(findCommand(commands, args[0])) }
    },
    complete: () => commands.map(({ name }) => name),
  }
}

export function findCommand(commands: readonly Command[], name: string): Command {
  const command = commands.find((item) => item.name === (name === 'exit' ? 'quit' : name))
  if (command !== undefined) return command
  const names = commands.map((item) => item.name).join(', ')
  throw new InputError(`unknown command '${sanitize(name)}'; choose from ${names}`)
}

function formatCommandList(commands: readonly Command[]): readonly string[] {
  return [
    ...wrapTable(
      commands.map(({ usage, summary }) => [usage, summary]),
      '  ',
    ),
    ...wrap('  ', "NODE is an ID, 'leader', or 'follower' (the first running node other than the leader)."),
    "  Commands separated by ' ; ' run in the same tick.",
  ]
}

function formatCommandHelp({ usage, summary, examples = [], details = [] }: Command): readonly string[] {
  return [
    ...wrap(`${usage}: `, summary),
    ...wrapTable(examples, '  '),
    ...details.flatMap((paragraph) => wrap('  ', paragraph)),
  ]
}
