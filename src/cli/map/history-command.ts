/** `map history`, which prints the changes that a member retains for watchers. */

import type { RetainedEvent } from '../../machines/api/operation.ts'
import type { HistoryReach } from '../../machines/built-in/map/operations.ts'
import type { MapChange } from '../../machines/built-in/map/types.ts'
import { eventOf } from '../../machines/watch/history.ts'
import { type Command, connectionOptions } from '../command.ts'
import { formatTime, plural, printable, table, type Terminal } from '../terminal.ts'
import { integerOption, keySelection } from './options.ts'
import { jsonText, type Pages, printableJson, printPages } from './output.ts'
import { RemoteMap } from './remote-map.ts'
import { toTaggedJson } from './tagged-json.ts'

/** The value is JSON, with tags such as `{"$BigInt":"7"}` for other types. */
type Change = MapChange<unknown> & Pick<RetainedEvent, 'timestamp' | 'revision'>

/**
 * The advice is `map set`, because an import would restore all keys with the prefix, such as user/10 for
 * user/1.
 */
const olderValueAdvice =
  'A value that was written before then is not shown. Find it with `quorate-raft map export NAME --backup FILE --prefix KEY`, and write it with `map set`.'

export const historyCommand: Command = {
  args: ['NAME', '[KEY]'],
  options: ['prefix', 'limit', ...connectionOptions],
  summary: 'Print the recent changes of a map',
  details:
    'Prints the changes that a member still retains for watchers, oldest first, or only the latest ones with --limit. The values are those of `map get`, quoted for a shell. No time to live is shown. How far back the history reaches goes to standard error, except with --json. A value that was written before that is missing, even if it was replaced later.',
  example: 'map history flags dark-mode --limit 5',
  async run(invocation) {
    const { values, terminal } = invocation
    const selection = keySelection(invocation)
    const limit = integerOption(values, 'limit', 1)
    const items = (await RemoteMap.open(invocation)).read('history', ...selection, limit)
    // The first item says how far back the history reaches. All later items are pages of changes.
    const reach = (await items.next()).value as HistoryReach
    await (values.json === true ? printObject : printTable)(reach, items as Pages<RetainedEvent>, terminal)
    await terminal.drained()
    return null
  },
}

function toChange(event: RetainedEvent): Change {
  const { timestamp, revision, key } = event
  const { type, value } = eventOf(event) as MapChange<unknown>
  return type === 'set'
    ? { timestamp, revision, type, key, value: toTaggedJson(value) }
    : { timestamp, revision, type, key }
}

/** Prints one JSON object, with a line for each change, because all of them may not fit into one string. */
async function printObject(
  reach: HistoryReach,
  pages: Pages<RetainedEvent>,
  terminal: Terminal,
): Promise<void> {
  const unclosedObject = JSON.stringify(reach).slice(0, -1)
  terminal.print([`${unclosedObject},"changes":[`])
  await printPages(pages, terminal, (page, isFirst) =>
    page.map((event, i) => (isFirst && i === 0 ? '' : ',') + jsonText(toChange(event))),
  )
  terminal.print([']}'])
}

async function printTable(
  reach: HistoryReach,
  pages: Pages<RetainedEvent>,
  terminal: Terminal,
): Promise<void> {
  const count = await printPages(pages, terminal, (page, isFirst) => {
    const rows = page
      .map(toChange)
      .map(({ timestamp, revision, type, key, value }) => [
        formatTime(timestamp),
        String(revision),
        type,
        printable(key),
        type === 'set' ? printableJson(value) : '',
      ])
    return table([['TIME', 'REVISION', 'TYPE', 'KEY', 'VALUE'], ...rows]).slice(isFirst ? 0 : 1)
  })
  // If both streams go to one pipe, a note would otherwise land in the middle of a value.
  await terminal.drained()
  const omitted = reach.omitted === 0 ? '' : `, and --limit has left out ${reach.omitted} before that`
  terminal.note(`${plural(count, 'change')}${omitted}. ${describeReach(reach)}`)
  if (count > 0) terminal.note('The history shows no time to live.')
  if (!reach.isComplete) terminal.note(olderValueAdvice)
}

function describeReach({ isComplete, oldest }: HistoryReach): string {
  if (oldest === null) return 'The map has never changed.'
  const start = `The history reaches back to ${formatTime(oldest.timestamp)} (revision ${oldest.revision})`
  return isComplete
    ? `${start}, the first change of the map.`
    : `${start}. Earlier revisions are incomplete or no longer retained.`
}
