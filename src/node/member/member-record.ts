/**
 * A small file beside the log that names a member's cluster and its peers.
 * A member whose log is corrupt needs it to find that cluster again, because its options may be obsolete.
 *
 * The file has a line of JSON, and then that line's CRC-32 in decimal.
 */

import { basename, dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import type { MemberRecord } from '../../cluster/operations/member-record.ts'
import { type FileSteps, readFile, writeFileAtomic } from '../../storage/fs/steps.ts'
import { errorCode } from '../../storage/fs/wal-error.ts'

export const recordFile = 'MEMBER'

export function* readRecord<Contents = MemberRecord>(
  path: string,
): FileSteps<Contents | 'missing' | 'damaged'> {
  try {
    const [json = '', checksum] = new TextDecoder().decode(yield* readFile(path)).split('\n')
    return String(crc32(json)) === checksum && json !== '' ? (JSON.parse(json) as Contents) : 'damaged'
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return 'missing'
    if (errorCode(error) === 'EIO') return 'damaged'
    throw error
  }
}

export function writeRecord(path: string, record: object): FileSteps {
  const json = JSON.stringify(record)
  return writeFileAtomic(dirname(path), basename(path), new TextEncoder().encode(`${json}\n${crc32(json)}\n`))
}
