/**
 * `map export`, which reads a running cluster or a backup. It omits registered keys: those that a process has
 * created with the map's `register`, and that last only while it renews their lease.
 */

import { parseValue } from '../../common/encoding/codecs.ts'
import type { Encoded } from '../../common/encoding/encoded.ts'
import { type ScannedKey, scanState } from '../../machines/built-in/map/operations.ts'
import { readMachines } from '../backup-machines.ts'
import { type Command, connectionOptions, type Invocation } from '../command.ts'
import { usageError } from '../errors.ts'
import { formatTime, plural } from '../terminal.ts'
import { restoredMap } from './backup-map.ts'
import { entryLine, firstLine, lastLine } from './export-format.ts'
import { type Pages, printPages } from './output.ts'
import { RemoteMap } from './remote-map.ts'

export const exportCommand: Command = {
  args: ['NAME'],
  options: ['prefix', 'backup', ...connectionOptions],
  summary: 'Write the keys of a map as JSON Lines',
  details:
    'Writes one state of the map to standard output, with exact values and each remaining time to live, and the counts to standard error. Registered keys are left out, because they belong to their processes. With --backup, the times to live are those that a restore would give now, and keys that have expired since are left out.',
  example: 'map export flags > flags.jsonl',
  async run(invocation) {
    const { args, values, terminal } = invocation
    // The prefix may be an unset variable of a script, and `map import --prune` would then prune all keys.
    if (values.prefix === '') throw usageError('The prefix is empty. To export all keys, omit --prefix')
    const { prefix = '' } = values
    const { pages, origin } = await openSource(invocation, prefix)
    terminal.print([firstLine(args[0], prefix)])
    let exported = 0
    const count = await printPages(pages, terminal, (page) => {
      const lines = page.filter(({ isRegistered }) => !isRegistered).map(toExportLine)
      exported += lines.length
      return lines
    })
    terminal.print([lastLine(exported)])
    await terminal.drained()
    const registered = count - exported
    const summary = `Exported ${plural(exported, 'key')}${origin}, and left out ${plural(registered, 'registered key')}.`
    terminal.note(values.json === true ? JSON.stringify({ exported, registered }) : summary)
    return null
  },
}

async function openSource(
  invocation: Invocation,
  prefix: string,
): Promise<{ readonly pages: Pages<ScannedKey>; readonly origin: string }> {
  const { args, values, terminal } = invocation
  if (values.backup === undefined)
    return { pages: (await RemoteMap.open(invocation)).read('scan', prefix, 'entries'), origin: '' }
  const backup = await readMachines(values.backup, terminal)
  return {
    pages: scanState(restoredMap(backup, args[0], Date.now()), prefix, 'entries'),
    origin: ` from the backup of ${formatTime(backup.info.createdAt)}`,
  }
}

/** A key whose time has just ended is still part of a member's state, and a time to live must be positive. */
function toExportLine({ key, value, expiresInMs }: ScannedKey): string {
  return entryLine({
    key,
    value: parseValue(value as Encoded),
    ttlMs: expiresInMs === null ? undefined : Math.max(1, expiresInMs),
  })
}
