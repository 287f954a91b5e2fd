/** What options are filled in with, and checked for. Each check throws OptionsError, with the name, the value and what would be right. */

import { OptionsError } from './errors.ts'
import { isWhole, wholeFrom } from './validity.ts'

/** What was given, with what counts where something was left out. */
type Filled<Given, Defaults> = {
  readonly [Name in keyof Given]-?: Name extends keyof Defaults
    ? Exclude<Given[Name], undefined> | Extract<Defaults[Name], null>
    : never
}

/**
 * The options as they are now, with defaults for those that are left out. An explicit `undefined` means "left out", which a spread would
 * let erase a default; `null` does not. What is a flag or a function by default can be nothing else.
 * @param defaults - makes an object that names every option there is, with `undefined` for those that must be given, which are for
 * others to check. It is filled in itself: V8 gives every frozen copy a hidden class of its own, and code that sees many is slow.
 * @throws OptionsError if one has another name, or cannot be read
 */
export function withDefaults<
  Given extends object,
  Defaults extends { readonly [Name in keyof Required<Given>]: unknown },
>(given: Given, defaults: () => Defaults): Filled<Given, Defaults> {
  const filled: Record<string, unknown> = defaults()
  for (const [name, value] of Object.entries(readOptions(given, filled))) {
    if (!Object.hasOwn(filled, name))
      throw new OptionsError(
        name,
        `one of ${Object.keys(filled).join(', ')}`,
        value,
        `There is no option \`${name}\`: mind the spelling`,
      )
    if (value === null && filled[name] !== undefined)
      throw new OptionsError(name, 'a value', value, 'Leave it out')
    if (value === undefined) continue
    const kind = typeof filled[name]
    if ((kind === 'boolean' || kind === 'function') && typeof value !== kind)
      throw new OptionsError(name, kind === 'boolean' ? 'true or false' : 'a function', value)
    filled[name] = value
  }
  return filled as Filled<Given, Defaults>
}

/** A getter is asked once, and must not throw. */
function readOptions(given: object, defaults: Readonly<Record<string, unknown>>): object {
  if (typeof given !== 'object' || (given as unknown) === null) {
    const needed = Object.keys(defaults).filter((name) => defaults[name] === undefined)
    throw new OptionsError('options', 'an object', given, `Pass at least { ${needed.join(', ')} }`)
  }
  try {
    const read: Record<string, unknown> = {}
    // Inherited ones too: an application may keep its options in an object of a class.
    for (const name in given) read[name] = (given as Record<string, unknown>)[name]
    return read
  } catch (cause) {
    throw new OptionsError('options', 'an object that can be read', cause, 'Pass plain objects')
  }
}

/** Is it a whole number, of at least `least`? */
export function assertInteger(name: string, value: unknown, least: number, fix?: string): void {
  if (!isWhole(value, least)) throw new OptionsError(name, wholeFrom(least), value, fix)
}

/** Is it the id of a node that is to run? There is no other than the one it has. */
export function checkOwnId(id: unknown): void {
  assertInteger('id', id, 1, 'Give each its own id')
}

/** Is it a number above 0, a fraction or Infinity too? */
export function assertPositive(name: string, value: unknown): void {
  if (!(typeof value === 'number' && value > 0)) throw new OptionsError(name, 'a number > 0', value)
}

/** Does it have all these methods? */
export function checkMethods(name: string, value: unknown, methods: readonly string[]): void {
  for (const method of methods) {
    let found: unknown
    try {
      found = (value as Record<string, unknown> | null | undefined)?.[method]
    } catch {
      throw new OptionsError(name, 'an object that can be read', value, 'Pass plain objects')
    }
    if (typeof found !== 'function')
      throw new OptionsError(name, `an object with a method ${method}()`, value, `Give it ${method}()`)
  }
}
