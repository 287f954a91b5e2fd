/** The command that imports a file into a map. */

import { type Commands, connectionOptions, type Invocation } from '../command.ts'
import { usageError } from '../errors.ts'
import { plural } from '../terminal.ts'
import { confirmTakeover, describeKept, write } from './changes.ts'
import { isDump, type Omissions, readDump } from './dump-formats.ts'
import { type AddEntry, readExport } from './export-format.ts'
import { describeFile, InputError, readInput } from './input.ts'
import { valueTypeOption } from './options.ts'
import { type PendingChange, RemoteMap } from './remote-map.ts'

const maxImportBytes = 2 ** 31

export const mapImportCommand: Commands = {
  'map import': {
    args: ['NAME', 'FILE'],
    options: ['overwrite', 'as', 'yes', ...connectionOptions],
    summary: 'Add the keys of an export, of etcd or of Consul to a map',
    details:
      'FILE has the output of `map export`, `etcdctl get "" --prefix -w json` or `consul kv export`, and - is standard input. For etcd and Consul, pass --as. The whole file is checked before the first write. A key that exists with another value is kept, and the command then exits with 1. After an interruption, repeat the command.',
    example: 'map import flags flags.jsonl',
    async run(invocation) {
      const mayReplace = invocation.values.overwrite === true
      const map = await RemoteMap.open(invocation)
      const changes = new Map<string, PendingChange>()
      const omissions = await readEntries(invocation, (entry) => {
        if (changes.has(entry.key)) throw new InputError('repeats an earlier key')
        changes.set(entry.key, map.prepare(entry))
      })

      const registered = mayReplace ? await map.keys('', 'registered-keys') : []
      const takenOver = registered.flatMap(({ key }) => changes.get(key) ?? [])
      if (takenOver.length > 0) await confirmTakeover(takenOver.length, invocation)
      for (const change of takenOver) changes.set(change.key, { ...change, takesOver: true })

      const { changed, unchanged, kept } = await write(
        map,
        'import',
        [...changes.values()],
        mayReplace,
        invocation,
      )
      const reason = mayReplace ? 'that became registered meanwhile' : 'with another value (see --overwrite)'
      return {
        json: { imported: changed, unchanged, kept, ...omissions },
        lines: [
          `Imported ${plural(changed, 'key')}. ${plural(unchanged, 'key')} already had the same value.`,
          ...describeOmissions(omissions),
          ...describeKept(kept, reason),
        ],
        isFailure: kept.length > 0,
      }
    },
  },
}

async function readEntries({ args, values, terminal }: Invocation, add: AddEntry): Promise<Omissions> {
  const type = valueTypeOption(values)
  const name = describeFile(args[1])
  const bytes = await readInput(args[1], maxImportBytes, terminal)
  if (isDump(bytes)) {
    if (type !== undefined) return readDump(bytes, name, type, add)
    throw usageError('The values of etcd and Consul are bytes. Pass --as text, --as json or --as bytes')
  }
  readExport(bytes, name, add)
  if (type !== undefined)
    throw usageError(
      `The values in ${name} have their types. Pass --as only for the output of etcd or Consul`,
    )
  return { leased: 0, folders: 0, droppedFlags: 0 }
}

function describeOmissions({ leased, folders, droppedFlags }: Omissions): string[] {
  return [
    ...(leased === 0 ? [] : [`Skipped ${plural(leased, 'key')} with a lease.`]),
    ...(folders === 0 ? [] : [`Skipped ${plural(folders, 'folder')} without a value.`]),
    ...(droppedFlags === 0 ? [] : [`Dropped the flags of ${plural(droppedFlags, 'key')}.`]),
  ]
}
