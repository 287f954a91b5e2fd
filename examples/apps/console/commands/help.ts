import { checkArgCount } from '../arguments.ts'
import { type Command, InputError, sanitize } from '../command.ts'

/** Creates the `help` command. The caller may add it to `commands` afterward. */
export function createHelp(commands: readonly Command[]): Command {
  return {
    name: 'help',
    usage: 'help [COMMAND]',
    summary: 'list the commands, or describe one',
    run(_session, args) {
      checkArgCount(args, 0, 1, 'help [COMMAND]')
      if (args[0] === undefined) return { lines: formatCommandList(commands) }
      const { usage, summary, details = [] } = findCommand(commands, args[0])
      return { lines: [`${usage}: ${summary}`, ...details.map((line) => `  ${line}`)] }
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
  const width = Math.max(...commands.map(({ usage }) => usage.length))
  return [
    ...commands.map(({ usage, summary }) => `  ${usage.padEnd(width)}  ${summary}`),
    "  NODE is an ID, 'leader', or 'follower' (the first running node other than the leader).",
    "  Commands separated by ' ; ' run in the same tick.",
  ]
}
