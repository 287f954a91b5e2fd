/** Reads the options `members` and `join`. */

import { describeValue, OptionsError } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import { isMemberName, validName } from './members.ts'

/**
 * Returns the addresses without the spaces that remain when a list is split at its commas.
 * @throws OptionsError, which names the entry, if a list is invalid
 */
export function readAddressLists({ members = {}, join = [] }: { members?: unknown; join?: unknown }): {
  members: Record<string, string>
  join: string[]
} {
  if (!isObject(members) || Symbol.iterator in members)
    throw new OptionsError('members', 'an object that maps names to addresses', members)
  if (!Array.isArray(join)) throw new OptionsError('join', 'an array of addresses', join)

  const names = new Map<string, string>()
  for (const [name, entry] of Object.entries(members)) {
    if (!isMemberName(name)) throw new OptionsError('members', `an object whose keys have ${validName}`, name)
    const address = trim(`members.${name}`, entry)
    if (names.has(address)) {
      const fix = `${names.get(address)} and ${name} both have ${describeValue(address)}`
      throw new OptionsError('members', 'an object with a different address for each name', members, fix)
    }
    names.set(address, name)
  }
  return {
    members: Object.fromEntries(Array.from(names, ([address, name]) => [name, address])),
    join: Array.from(join, (entry, index) => trim(`join[${index}]`, entry)),
  }
}

function trim(option: string, entry: unknown): string {
  if (typeof entry === 'string' && entry.trim() !== '') return entry.trim()
  throw new OptionsError(option, 'an address', entry)
}
