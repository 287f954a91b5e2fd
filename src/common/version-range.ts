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
