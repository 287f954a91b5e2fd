import { OptionsError } from '../core/errors.ts'

/** The versions of a machine's data that one definition of it understands. */
export interface VersionRange {
  readonly minVersion: number
  readonly version: number
}

/**
 * An option of `propose`, whose value is the {@link VersionRange} of the caller. It is not part of the command, because a retry
 * with an idempotency key must have the same bytes even if it comes from another release.
 */
export const callerVersions: unique symbol = /* @__PURE__ */ Symbol.for('quorate:callerVersions')

/** An activation passes through every version below its own, so a date as the number would block all members. */
const maxVersion = 10_000

/** @throws OptionsError unless the option is a version of the application, and at least `min` */
export function assertVersion(option: string, version: number, min = 1): void {
  if (Number.isInteger(version) && version >= min && version <= maxVersion) return
  const expected = `an integer from ${min} to ${maxVersion}`
  throw new OptionsError(
    option,
    expected,
    version,
    'Versions are consecutive, and the first migration has the number 2',
  )
}
