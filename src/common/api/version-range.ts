import { OptionsError } from '../../base/errors.ts'

/** The versions of a machine's data that one definition of it understands. */
export interface VersionRange {
  readonly minVersion: number
  readonly version: number
}

/**
 * An activation passes through every lower version, so a version like 20250101 would block all members.
 */
const maxVersion = 10_000

const numberingFix = 'Versions are consecutive, and the first migration has the number 2'

function isVersion(version: number): boolean {
  return Number.isInteger(version) && version >= 1 && version <= maxVersion
}

/** @throws OptionsError unless the option is a version of the application */
export function assertVersion(option: string, version: number): void {
  if (!isVersion(version))
    throw new OptionsError(option, `an integer from 1 to ${maxVersion}`, version, numberingFix)
}

/** @throws OptionsError unless the key of `migrations` is a version after the first */
export function assertMigrationKey(key: string): void {
  if (isVersion(Number(key)) && Number(key) > 1) return
  throw new OptionsError(
    'migrations',
    `an object whose keys are integers from 2 to ${maxVersion}`,
    key,
    numberingFix,
  )
}
