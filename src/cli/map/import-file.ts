/** Reads and checks the whole file of an import: the output of `map export`, or a dump of etcd or Consul. */

import { backupMagic } from '../../cluster/snapshots/backup-format.ts'
import type { Invocation } from '../command.ts'
import { usageError } from '../errors.ts'
import { printable } from '../terminal.ts'
import { isDump, type Omissions, readDump } from './dump-formats.ts'
import { type AddEntry, readExport } from './export-format.ts'
import { describeFile, InputError, readInput } from './input.ts'
import { valueTypeOption } from './options.ts'
import type { PendingChange, RemoteMap } from './remote-map.ts'

export interface ImportFile {
  readonly changes: ReadonlyMap<string, PendingChange>
  /** Counts a dump's keys that are skipped or imported in part, such as etcd's leased keys. */
  readonly omissions: Omissions
  /**
   * The other maps from which the file was exported. They suggest a wrong file, so the operator must confirm.
   * Empty without `--overwrite`, which alone can lose data.
   */
  readonly otherMaps: readonly string[]
  /** Present only for `--prune`, which deletes the keys under this prefix that the file lacks. */
  readonly prunedPrefix?: string
}

const maxImportBytes = 2 ** 31

/** @throws CommandError if the file is invalid, or does not fit the options */
export async function readImportFile(map: RemoteMap, invocation: Invocation): Promise<ImportFile> {
  const { args, values, terminal } = invocation
  const type = valueTypeOption(values)
  const name = describeFile(args[1])
  const bytes = await readInput(args[1], maxImportBytes, terminal)
  if (bytes.toString('latin1', 0, backupMagic.length) === backupMagic)
    throw usageError(
      `Cannot import ${name}, because it is a backup. Use \`map export NAME --backup FILE\` first`,
    )
  const changes = new Map<string, PendingChange>()
  const add: AddEntry = (entry) => {
    if (changes.has(entry.key)) throw new InputError('repeats an earlier key')
    changes.set(entry.key, map.prepare(entry))
  }

  if (isDump(bytes)) {
    if (values.prune === true) refusePruning(name, 'it is not the output of `map export`')
    const onEmptyValues = (finding: string): void => {
      if (values.overwrite !== true) return terminal.note(`${finding}.`)
      throw usageError(`${finding}. With --overwrite, the import would erase the values of the map`)
    }
    return { changes, omissions: readDump(bytes, { name, type, add, onEmptyValues }), otherMaps: [] }
  }

  const { maps, prefix } = readExport(bytes, name, add)
  if (type !== undefined)
    throw usageError(
      `The values in ${name} have their types. Pass --as only for the output of etcd or Consul`,
    )
  const omissions = { leased: 0, folders: 0, droppedFlags: 0 }
  const otherMaps = values.overwrite === true ? [...maps].filter((other) => other !== map.name) : []
  if (values.prune !== true) return { changes, omissions, otherMaps }

  if (prefix === undefined) refusePruning(name, 'it is not exactly one complete output of `map export`')
  if (changes.size === 0) {
    const option = prefix === '' ? '--all' : `--prefix=${printable(prefix)}`
    refusePruning(name, `it has no keys. To delete the keys that it lacks, use \`map delete\` with ${option}`)
  }
  const outside = changes.keys().find((key) => !key.startsWith(prefix))
  if (outside !== undefined)
    refusePruning(name, `its key ${printable(outside)} lacks its prefix ${printable(prefix)}`)
  return { changes, omissions, otherMaps, prunedPrefix: prefix }
}

function refusePruning(name: string, reason: string): never {
  throw usageError(`Cannot use --prune with ${name}, because ${reason}`)
}
