/** Reads the data of the machines from a backup, without a cluster or the application's code. */

import { statSync } from 'node:fs'
import { isRaftError } from '../base/errors.ts'
import { type BackupInfo, decodeBackup } from '../cluster/snapshots/backup-format.ts'
import { initialMembership } from '../cluster/state/membership.ts'
import { readHeader } from '../cluster/state/snapshot-format.ts'
import { ChunkReader } from '../common/encoding/chunks.ts'
import { TimeSlice } from '../common/time/time-slice.ts'
import { readSnapshot, type StoredMachine } from '../machines/replica/snapshot.ts'
import { readBackup } from './backup-file.ts'
import { CommandError, usageError } from './errors.ts'
import type { Terminal } from './terminal.ts'

export interface BackupContents {
  readonly info: BackupInfo
  /** How long the cluster had run at the last command. */
  readonly elapsed: number
  readonly machines: ReadonlyMap<string, StoredMachine>
}

/** Holds the whole state in memory, as a member does. */
export async function readMachines(file: string, terminal: Terminal): Promise<BackupContents> {
  if (statSync(file, { throwIfNoEntry: false })?.isFile() !== true) throw usageError(`${file} is not a file`)
  return readBackup(file, 'Reading', terminal, async (backup) => {
    const { info, data } = await decodeBackup(backup)
    const reader = new ChunkReader(data)
    // The membership is not needed, so a placeholder serves as the configuration.
    const { confState } = initialMembership([])
    const tracksChanges = false
    const { elapsed } = await readHeader({ ...info, confState }, reader, tracksChanges)
    const { machines } = await readSnapshot(reader.rest(), new TimeSlice()).catch((error: unknown) => {
      if (isRaftError(error) || terminal.signal.aborted) throw error
      throw new CommandError(
        'ERR_BACKUP',
        `${file} has no machines that this release can read. Its members may have their own \`stateMachine\``,
      )
    })
    // Reading the remaining data throws if the backup is truncated.
    for await (const _ of data);
    return { info, elapsed, machines }
  })
}

/** @throws CommandError if there is no such machine */
export function findStored(machines: BackupContents['machines'], name: string): StoredMachine {
  const machine = machines.get(name)
  if (machine !== undefined) return machine
  throw usageError(
    `No machine is named "${name}"; the machines are ${[...machines.keys()].join(', ') || 'none'}`,
  )
}
