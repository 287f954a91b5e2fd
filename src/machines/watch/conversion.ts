/**
 * Converts old events for a watcher, with the migrations in the watcher's own definition of the machine. The
 * stored events never change, because the position from which a watcher resumes has an event's checksum.
 */

import { describeCause } from '../../base/errors.ts'
import { HandlerError, RefusedError } from '../../common/api/errors.ts'
import type { ResolvedMachine } from '../api/definition.ts'
import { refusePromise } from '../api/synchronous.ts'
import type { Watched } from '../api/watch.ts'

/** The parts of a definition that determine which events its watchers understand. */
export type EventVersions = Pick<ResolvedMachine, 'migrations' | 'minVersion' | 'version'>
type Versioned = Pick<Watched<unknown>, 'version'>

/**
 * Converts an event by each later migration in turn, and stops before the first migration without `events`.
 * @throws RefusedError if the conversion stops below `minVersion`, the definition's oldest supported version
 * @throws HandlerError if a conversion fails
 */
export function convertEvent(machine: EventVersions, item: Watched<unknown>): Watched<unknown> {
  if (item.version >= machine.version) return item
  let { event, version } = item
  for (const [next, { events }] of machine.migrations) {
    if (next <= version) continue
    if (events === undefined) {
      // The definition still supports this version, so its watchers understand the event as it is.
      if (version >= machine.minVersion) break
      throw new RefusedError(
        'incompatible-data',
        `Cannot deliver an event of version ${item.version}, because migration ${next} does not convert events. ` +
          "Give that migration a function `events`, or `events: 'unchanged'` if the events keep their shape and unit",
      )
    }
    if (events !== 'unchanged') event = callConversion(events, event, next)
    version = next
  }
  return { ...item, event, version }
}

function callConversion(convert: (event: never) => unknown, event: unknown, version: number): unknown {
  try {
    // Only the application knows the type of the old event, so the parameter has the type `never` here.
    const result = refusePromise(convert(event as never))
    if (result === undefined && event !== undefined) throw new TypeError('it must return the event')
    return result
  } catch (cause) {
    const problem = `The function \`events\` of migration ${version} has failed: ${describeCause(cause)}`
    throw new HandlerError('exception', problem, cause)
  }
}

/**
 * Checks an event that is newer than the watcher's definition. Migrations convert only forward, so the
 * watcher would misread an event whose shape or unit has changed.
 * @param machine - the member's definition, which has the migrations that the watcher lacks
 * @throws RefusedError if a migration after the watcher's version may have changed the event
 */
export function assertKnownEvent(machine: EventVersions, watcherVersion: number, event: Versioned): void {
  if (event.version <= watcherVersion) return
  const problem = `Cannot deliver an event of version ${event.version} to a watcher of version ${watcherVersion}`
  if (event.version > machine.version) {
    const cause = "the member's release lacks that migration"
    throw new RefusedError('incompatible-data', `${problem}, because ${cause}`)
  }

  for (const [version, { events }] of machine.migrations) {
    if (version <= watcherVersion || version > event.version || events === 'unchanged') continue
    const cause = `migration ${version} does not declare \`events: 'unchanged'\``
    throw new RefusedError('outdated-client', `${problem}, because ${cause}`)
  }
}
