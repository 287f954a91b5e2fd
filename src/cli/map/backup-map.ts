/** Finds a map among the machines of a backup. */

import { isObject } from '../../base/validate.ts'
import { assertFormatLevel } from '../../cluster/api/cluster-version.ts'
import type { DescribeContext } from '../../machines/built-in/map/table.ts'
import type { MapChange } from '../../machines/built-in/map/types.ts'
import { ExpiryClock } from '../../machines/data/expiry.ts'
import { BufferedTable } from '../../machines/data/table.ts'
import { isDue, remainingMs } from '../../machines/data/timers.ts'
import { fieldsOf, isTable } from '../../machines/data/transaction.ts'
import type { StoredMachine } from '../../machines/replica/snapshot.ts'
import { eventOf } from '../../machines/watch/history.ts'
import type { BackupContents } from '../backup-machines.ts'
import { usageError } from '../errors.ts'
import { printable } from '../terminal.ts'

/**
 * Returns the state that the map would have if the backup were restored at the wall time `timestamp`.
 * @throws CommandError if the backup has no such map
 * @throws RaftError (`ERR_UNSUPPORTED_FORMAT`) if its rows may have a shape that this release does not know
 */
export function restoredMap(
  { info, elapsed, machines }: BackupContents,
  name: string,
  timestamp: number,
): DescribeContext {
  assertFormatLevel('The backup', info.formatLevel)
  const machine = machines.get(name)
  if (machine === undefined || !isMap(machine)) {
    const problem =
      machine === undefined
        ? `The backup has no map named ${printable(name)}`
        : `The machine ${printable(name)} in the backup is not a map`
    const maps = [...machines].filter(([, other]) => isMap(other)).map(([key]) => printable(key))
    throw usageError(`${problem}. Its maps are ${maps.join(', ') || 'none'}`)
  }

  // `elapsed` counts only the time for which the cluster has run. A new term signals a restart, which adds
  // the time since the backup, so that keys expire as they would in a restored cluster.
  const { store } = machine
  const now = new ExpiryClock('elapsed-with-downtime').read(store, {
    term: info.term + 1,
    timestamp,
    elapsed,
  })
  const tableOf = (field: string): BufferedTable => new BufferedTable(field, store.rows(`state.${field}`))
  return {
    state: { values: tableOf('values'), owners: tableOf('owners') },
    isOverdue: (timer) => isDue(store, timer, now.elapsed),
    remainingMs: (timer) => remainingMs(store, timer, now.elapsed),
  }
}

/** Recognizes a map by the fields of its state, because a backup does not store the `kind` of a machine. */
function isMap({ store, events }: StoredMachine): boolean {
  if (!isTable(store, 'values')) return false
  const fields = fieldsOf(store).join()
  if (fields === 'leases,owners,registrations,tick,values') return true

  // In backup format 3, a map has only the field `values`, as an application's machine may have. Two things
  // tell them apart: only later formats have the record `declaration`, and a map retains its latest change as
  // an event.
  if (fields !== 'values' || store.rows('meta').get('declaration') !== undefined) return false
  const latest = events.at(-1)
  if (latest === undefined) return store.rows('state.values').size === 0
  const event = eventOf(latest)
  if (!isObject(event)) return false
  const { type, key } = event as MapChange<unknown>
  return key === latest.key && ['set', 'delete', 'expire'].includes(type)
}
