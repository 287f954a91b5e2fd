/** The sizes of entries for others than the core: of what they pass nothing is known. */

import { readArgument } from './check-argument.ts'
import { entrySize as sizeOf, payloadSize as payloadOf } from './entry-size.ts'
import { assertValid } from './errors.ts'
import type { ProposedEntry } from './messages.ts'
import type { ByteCount, Entry } from './types.ts'
import { contentFlaw, validateEntries } from './validity.ts'

/**
 * The bytes of an entry on the wire, a tag and a varint for each field that is set: what counts against `maxSize` and
 * `maxSizePerMsg`.
 * @throws UsageError (`ERR_INVALID_ARGUMENT`) if it is no entry
 */
export function entrySize(entry: Entry): ByteCount {
  return measure(entry, () => validateEntries([entry]), sizeOf)
}

/**
 * The bytes that an entry carries for the application: its data, or its encoded membership change; 0 for an empty entry. What
 * counts against `maxUncommittedSize` and `maxInflightBytes`.
 * @throws UsageError (`ERR_INVALID_ARGUMENT`) if it is no entry
 */
export function payloadSize(entry: ProposedEntry): ByteCount {
  return measure(entry, () => contentFlaw(entry), payloadOf)
}

function measure<One>(entry: One, flaw: () => string | null, size: (entry: One) => ByteCount): ByteCount {
  return readArgument(entry, () => {
    assertValid(flaw(), 'an entry', 'Pass one of the log', entry)
    return size(entry)
  })
}
