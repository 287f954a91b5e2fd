/** Copies the query and the result of a `read`, so that the caller and the state machine share no object. */

import { argumentError } from '../../base/errors.ts'
import { withoutFix } from '../../common/api/errors.ts'
import type { AnyStateMachine } from '../../common/api/state-machine.ts'
import { copyValue } from '../../common/encoding/plain-data.ts'

/**
 * Copies a query or its result, unless the state machine needs no copies. A query runs later than the call,
 * when the caller may have reused the object. A result may be a part of the state, so a caller that changed
 * it would make this replica diverge.
 * @throws UsageError if the default codec does not support the value
 */
export function copyForRead(machine: AnyStateMachine, subject: 'query' | 'result', value: unknown): unknown {
  if (machine.copyQueries === false) return value
  try {
    return copyValue(value)
  } catch (cause) {
    throw argumentError(
      `Cannot read, because the ${subject} cannot be copied. ${withoutFix(cause)}`,
      'Use plain data. If no result shares an object with the state, and no caller reuses a query, set `copyQueries` to false in the state machine',
      undefined,
    )
  }
}
