/** General commands: `status`, `events`, `tick` and `quit`. */

import { checkArgCount, parseNodeId, targetNames, parseInteger } from '../arguments.ts'
import { type Command, InputError, sanitize } from '../command.ts'
import { type PrintableType, printableTypes } from '../format-event.ts'
import { formatStatus } from '../format-status.ts'

export const status: Command = {
  name: 'status',
  usage: 'status [NODE]',
  summary: 'show the role, term, vote, commit index, log and state of each node',
  details: [
    'The log lists the index, term and command of the last entries. The state lists the stored values, then the submitted texts. Nodes with equal logs or states share a list.',
  ],
  run(session, args) {
    checkArgCount(args, 0, 1, status.usage)
    const ids = args[0] === undefined ? session.ids : [parseNodeId(session, args[0])]
    return { lines: [`tick ${session.cluster.now}`, ...formatStatus(session, ids)] }
  },
  complete: targetNames,
}

export const events: Command = {
  name: 'events',
  usage: 'events [on | off | all | TYPE...]',
  summary: 'print events as they occur',
  examples: [
    ['events on', 'everything except heartbeats'],
    ['events all', 'everything'],
    ['events TYPE...', `any of: ${printableTypes.join(', ')}`],
    ['events', 'show the current selection'],
  ],
  run(session, args) {
    const types = parseEventTypes(args)
    if (types !== null) {
      session.shownEvents.clear()
      for (const eventType of types) session.shownEvents.add(eventType)
      session.showsHeartbeats = args[0] === 'all'
    }
    const shownEvents = printableTypes.filter((eventType) => session.shownEvents.has(eventType))
    return { lines: [`events: ${shownEvents.length === 0 ? 'off' : shownEvents.join(', ')}`] }
  },
  complete: () => ['on', 'off', 'all', ...printableTypes],
}

export const tick: Command = {
  name: 'tick',
  usage: 'tick [TICKS]',
  summary: 'advance time',
  run(session, args) {
    checkArgCount(args, 0, 1, tick.usage)
    const ticks = args[0] === undefined ? 1 : parseInteger('TICKS', args[0], 1, 10_000)
    for (let i = 0; i < ticks; i++) session.tick()
    return { lines: [`now at tick ${session.cluster.now}`] }
  },
}

export const quit: Command = {
  name: 'quit',
  usage: 'quit',
  summary: 'exit the console',
  run(_session, args) {
    checkArgCount(args, 0, 0, quit.usage)
    return { lines: [], shouldQuit: true }
  },
}

/** Returns the selected event types, or `null` to keep the current selection. */
function parseEventTypes(args: readonly string[]): readonly PrintableType[] | null {
  if (args.length === 0) return null
  if (args.length === 1 && args[0] === 'off') return []
  if (args.length === 1 && (args[0] === 'on' || args[0] === 'all')) return printableTypes
  return args.map((arg) => {
    const eventType = printableTypes.find((type) => type === arg)
    if (eventType === undefined)
      throw new InputError(`unknown event type '${sanitize(arg)}'; choose from ${printableTypes.join(', ')}`)
    return eventType
  })
}
