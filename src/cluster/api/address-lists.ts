/** Reads the options `members` and `join`. */

import { describeValue, OptionsError } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import { isMemberName, validName } from './members.ts'

/**
 * Validates both options, and trims each address, because splitting a list such as `"a, b"` leaves spaces.
 * @throws OptionsError, which names the entry, if a list is invalid
 */
export function readAddressLists({ members = {}, join = [] }: { members?: unknown; join?: unknown }): {
  members: Record<string, string>
  join: string[]
} {
  // An array has no names, and `Object.entries` would miss the contents of another iterable, such as a `Map`.
  if (!isObject(members) || Symbol.iterator in members)
    throw new OptionsError('members', 'an object that maps names to addresses', members)
  if (!Array.isArray(join)) throw new OptionsError('join', 'an array of addresses', join)

  const nameByAddress = new Map<string, string>()
  for (const [name, entry] of Object.entries(members)) {
    if (!isMemberName(name)) throw new OptionsError('members', `an object whose keys have ${validName}`, name)
    const address = readAddress(`members.${name}`, entry)
    if (nameByAddress.has(address)) {
      const fix = `${nameByAddress.get(address)} and ${name} both have ${describeValue(address)}`
      throw new OptionsError('members', 'an object with a different address for each name', members, fix)
    }
    nameByAddress.set(address, name)
  }
  return {
    members: Object.fromEntries(Array.from(nameByAddress, ([address, name]) => [name, address])),
    join: Array.from(join, (entry, index) => readAddress(`join[${index}]`, entry)),
  }
}

function readAddress(option: string, entry: unknown): string {
  if (typeof entry === 'string' && entry.trim() !== '') return entry.trim()
  throw new OptionsError(option, 'an address', entry)
}
