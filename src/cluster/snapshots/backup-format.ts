/**
 * The encoding of a backup.
 *
 *     backup = "QRTB" version:u8 frame* end
 *     frame  = length:u32 payload crc:u32
 *
 * The first payload is a {@link BackupInfo} in JSON, the others are the snapshot data, and `end` is a frame
 * without a payload. Each CRC-32 covers all payloads so far. Integers are big-endian.
 */

import { decodeText, encodeText } from '../../codec/bytes.ts'
import { crc32 } from '../../codec/crc32.ts'
import { BackupError } from '../../common/api/errors.ts'
import { ChunkReader, type Chunks, encodeUint32 } from '../../common/encoding/chunks.ts'
import { assertFormatVersion } from '../../common/encoding/format-version.ts'
import type { LogIndex, Term } from '../../core/types.ts'

/** Describes the contents of a backup. */
export interface BackupInfo {
  /** The id of the cluster that the backup was taken from. */
  readonly clusterId: string | null
  /** If the cluster `clusterId` was restored or recovered, the id of the cluster in which the data began. */
  readonly origin?: string | undefined
  /** The position of the last entry that the backup includes. */
  readonly index: LogIndex
  readonly term: Term
  /**
   * The version of the application that the data has. Only code that supports this version can start from
   * the backup.
   */
  readonly version: number
  /**
   * The version of quorate's own replicated formats that was in effect. Only a release of quorate that
   * supports it can restore the backup.
   */
  readonly formatLevel: number
  /** The size of the state in bytes. */
  readonly bytes: number
  /** The time of the backup, in milliseconds since the epoch. */
  readonly createdAt: number
}

export const backupMagic = 'QRTB'
const versions = { oldest: 3, current: 4 }
const maxFrameBytes = 256 * 1024
const lengthBytes = 4
const crcBytes = 4

export async function* encodeBackup(
  info: BackupInfo,
  data: Chunks,
  frameBytes: number = maxFrameBytes,
): AsyncGenerator<Uint8Array> {
  let crc = 0
  const frame = (payload: Uint8Array): Uint8Array => {
    crc = crc32(payload, crc)
    const bytes = new Uint8Array(lengthBytes + payload.length + crcBytes)
    bytes.set(encodeUint32(payload.length))
    bytes.set(payload, lengthBytes)
    bytes.set(encodeUint32(crc), lengthBytes + payload.length)
    return bytes
  }
  yield Uint8Array.of(...encodeText(backupMagic), versions.current)
  yield frame(encodeText(JSON.stringify(info)))
  for await (const chunk of data)
    for (let offset = 0; offset < chunk.length; offset += frameBytes)
      yield frame(chunk.subarray(offset, offset + frameBytes))
  yield frame(new Uint8Array())
}

/**
 * Reads the start of a backup. `data` yields the snapshot data, each chunk after it has been verified.
 * @throws BackupError, also from `data`, if the backup is truncated or corrupt
 * @throws RaftError (`ERR_UNSUPPORTED_FORMAT`) if the backup has another format version
 */
export async function decodeBackup(
  backup: Chunks,
): Promise<{ readonly info: BackupInfo; readonly data: AsyncIterable<Uint8Array> }> {
  const reader = new ChunkReader(backup)
  const prefix = await reader.read(backupMagic.length + 1)
  if (prefix === null || String.fromCharCode(...prefix.subarray(0, -1)) !== backupMagic)
    throw new BackupError('it is empty, or is not a quorate backup')
  assertFormatVersion('the backup', prefix.at(-1) as number, versions)
  const data = readFrames(reader, prefix.length)
  const first = await data.next()
  if (first.done === true) throw new BackupError('it has no contents')
  return { info: decodeInfo(first.value), data }
}

/** Ignores unknown fields, which a later version may add. */
function decodeInfo(payload: Uint8Array): BackupInfo {
  let info: BackupInfo | null
  try {
    info = JSON.parse(decodeText(payload)) as BackupInfo | null
  } catch {
    throw new BackupError('its header is not valid JSON')
  }

  for (const field of ['index', 'term', 'version', 'formatLevel', 'bytes', 'createdAt'] as const)
    if (!Number.isFinite(info?.[field])) throw new BackupError(`its header has no valid \`${field}\``)
  return info as BackupInfo
}

async function* readFrames(reader: ChunkReader, start: number): AsyncGenerator<Uint8Array> {
  let offset = start
  let crc = 0
  for (;;) {
    const length = await reader.readUint32()
    if (length !== null && length > maxFrameBytes)
      throw new BackupError(`the frame at byte ${offset} is corrupt`)
    const payload = length === null ? null : await reader.read(length)
    const expected = payload === null ? null : await reader.readUint32()
    if (payload === null || expected === null)
      throw new BackupError(`it is truncated within the frame that starts at byte ${offset}`)
    crc = crc32(payload, crc)
    if (crc !== expected) throw new BackupError(`the frame at byte ${offset} is corrupt`)
    offset += lengthBytes + payload.length + crcBytes
    if (payload.length === 0) break
    yield payload
  }
  const rest = await reader.read(1)
  if (rest !== null) throw new BackupError(`other data follows its end at byte ${offset}`)
}
