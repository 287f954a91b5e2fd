/** The `--json` output. See events.ts for the fields. */

import { eventTypes } from '../events.ts'
import type { Output } from '../scenario.ts'
import { formatResult, type Write } from './text.ts'

/** Writes one JSON object per event. A failure is reported through `writeError`. */
export function jsonOutput(write: Write, writeError: Write): Output {
  const print = (value: object): void => write(JSON.stringify(value))
  return {
    listen(events) {
      for (const type of eventTypes) events.on(type, print)
    },
    end(_nodes, result) {
      if (!result.passed) writeError(formatResult(result))
    },
  }
}
