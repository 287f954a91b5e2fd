/**
 * Defines each kind of version of the application (ADR 0019), and validates the options that name a version.
 * All kinds are numbers in one sequence, which starts at 1. quorate's own formats have a separate sequence
 * (cluster/api/cluster-version.ts).
 *
 * The column "Of" says what has the version. A release is a build of the application, and a definition is its
 * code for a state machine or for one of the `machines`. Numbers in parentheses refer to the notes.
 *
 * | Name               | Of         | Definition                                                          |
 * |--------------------|------------|---------------------------------------------------------------------|
 * | `supportedVersion` | Release    | The latest version that the code can run (1)                        |
 * | `allowedVersion`   | Member     | The supported version, limited by the option `holdVersion`          |
 * | `storedVersion`    | Member     | The member's durable record of the required version (2)             |
 * | first version      | Cluster    | The lowest allowed version of the initial members; never reverted   |
 * | `activeVersion`    | Cluster    | The **version in effect**, under which commands and queries run (3) |
 * | `requiredVersion`  | Cluster    | The earliest version whose code can run on the state (4)            |
 * | `confirmedVersion` | Term       | The version up to which the leader may migrate the machines (7)     |
 * | `commandVersion`   | Command    | The version that must be in effect for the command to run           |
 * | `initialVersion`   | Definition | The version of the state that the code creates, before any command  |
 *
 * Each of the `machines` has these in addition:
 *
 * | Name                | Of         | Definition                                                           |
 * |---------------------|------------|----------------------------------------------------------------------|
 * | `machine.version`   | Definition | The version of its latest migration, or 1                            |
 * | `minVersion`        | Definition | The earliest data version that its code understands                  |
 * | `dataVersion`       | Data       | The version of the latest migration that it has had, or 1 (5)        |
 * | `reachedVersion`    | Data       | The version up to which it needs no migration, or 0 without data (6) |
 * | `recordableVersion` | Data       | The limit for raising the reached version without a migration (8)    |
 * | `neededVersion`     | Call       | The data version without which it waits or fails                     |
 *
 * 1. It is `version` in a `StateMachine`, in the node's `Config` and in a member's report. With machines, it
 *    is the highest `machine.version`.
 * 2. It is `version` in the member's identity, and starts as the first version.
 * 3. It is `version` in the `SystemState`, in the `Applier` and in the context of a `StateMachine`'s methods.
 * 4. With machines, it is the first version, or that of the latest completed migration, and the version in
 *    effect can be reverted to it. With any other state machine, it equals the version in effect.
 * 5. Events and cached results carry it as their `version`.
 * 6. It is `version` in the context of a machine's handlers. A machine has no migration for most versions: if
 *    its latest migration is 3, and another machine has completed migration 5, then its data version is 3 and
 *    its reached version becomes 5.
 * 7. In a new term, the members must report again that they support a pending migration, so that it does not
 *    complete in the middle of a rollback.
 * 8. It is at most the supported and the required version. Another release may have a migration above either,
 *    which would never run on data that had already reached its version.
 */

import { OptionsError } from '../../base/errors.ts'

/** The versions of a machine's data that one definition of it understands. */
export interface VersionRange {
  readonly minVersion: number
  readonly version: number
}

/** An upgrade passes through every lower version, so a date such as 20250101 would block all members. */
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

/** @throws OptionsError unless the key of `migrations` is a version above 1 */
export function assertMigrationKey(key: string): void {
  if (isVersion(Number(key)) && Number(key) > 1) return
  const expected = `an object whose keys are integers from 2 to ${maxVersion}`
  throw new OptionsError('migrations', expected, key, numberingFix)
}
