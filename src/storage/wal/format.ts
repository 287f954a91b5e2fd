/**
 * The on-disk format of records, segment headers and the manifest. ADR 0011 explains the design, and
 * docs/reference/formats.md#storage-format lists the files.
 *
 * - Fixed-width integers are little-endian. All others are unsigned protobuf varints, at most 2^53 - 1.
 * - A string is a varint length followed by UTF-8. Bytes have the same length prefix.
 * - Checksums are zlib's CRC-32.
 *
 * Any change to a binary layout needs a new version. A later release may add fields to JSON metadata, which
 * earlier releases ignore and may drop.
 */

import { crc32 } from 'node:zlib'
import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { type FileSteps, writeFileAtomic } from '../fs/steps.ts'
import { WalError } from '../fs/wal-error.ts'
import { type ChecksummedRange, combinedChecksum } from './checksum.ts'

export const recordHeaderSize = 32
/** The unit that the disk is assumed to write atomically. */
const sectorSize = 512
export const maxPayloadSize: number = 2 ** 30

/** Nonzero, so that a sector that holds only padding does not look unwritten. */
const padding = 0xa5

/**
 * A record has a 32-byte header, a payload, and 1 to 8 padding bytes that align the next record to 8 bytes.
 * Each field of the header is a u32:
 *
 * | Offset | Field                                                                         |
 * |--------|-------------------------------------------------------------------------------|
 * | 0      | Length of the payload                                                         |
 * | 4      | XOR mask applied to the payload, low byte first; usually 0                    |
 * | 8      | Record number modulo 2^32, starting at 1 and continuing across segments       |
 * | 12     | Reserved; 0                                                                   |
 * | 16     | Offset of the record in its file                                              |
 * | 20     | Checksum of the previous record; 0 for record 1                               |
 * | 24     | CRC-32 of the masked payload                                                  |
 * | 28     | Checksum: CRC-32 of bytes 0 to 27, seeded with the segment header's checksum  |
 *
 * The mask ensures that a record has a nonzero byte in every sector that it touches. The unwritten parts of a
 * segment are zeros, so recovery can recognize an unwritten sector.
 */
export interface RecordHeader {
  readonly length: number
  readonly mask: number
  readonly number: number
  readonly prevChecksum: number
  readonly payloadChecksum: number
  readonly checksum: number
}

const headerOffsets = {
  length: 0,
  mask: 4,
  number: 8,
  reserved: 12,
  offset: 16,
  prevChecksum: 20,
  payloadChecksum: 24,
  checksum: 28,
}

/** A position in the checksum chain, in which each record holds the checksum of the one before it. */
export interface ChainPosition {
  readonly number: number
  readonly prevChecksum: number
}

export interface RecordPosition extends ChainPosition {
  readonly offset: number
  /** The segment header's checksum. */
  readonly seed: number
}

/** Returns the size of a record, including header and padding. */
export function recordSize(payloadLength: number): number {
  return (recordHeaderSize + payloadLength + 8) & ~7
}

/**
 * Fills in the header and padding around a payload, and masks the payload if necessary.
 * @param known - ranges of the payload whose checksums are known
 */
export function finishRecord(
  bytes: Uint8Array,
  length: number,
  position: RecordPosition,
  known: readonly ChecksummedRange[],
): Pick<RecordHeader, 'checksum' | 'mask'> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  bytes.fill(padding, recordHeaderSize + length)
  view.setUint32(headerOffsets.length, length, true)
  view.setUint32(headerOffsets.mask, 0, true)
  view.setUint32(headerOffsets.number, position.number >>> 0, true)
  view.setUint32(headerOffsets.reserved, 0, true)
  view.setUint32(headerOffsets.offset, position.offset, true)
  view.setUint32(headerOffsets.prevChecksum, position.prevChecksum, true)
  maskZeros(bytes, view, length, position.offset)
  const payload = bytes.subarray(recordHeaderSize, recordHeaderSize + length)
  const mask = view.getUint32(headerOffsets.mask, true)
  // The known checksums are those of unmasked bytes.
  view.setUint32(headerOffsets.payloadChecksum, combinedChecksum(payload, mask === 0 ? known : []), true)
  const checksum = crc32(bytes.subarray(0, headerOffsets.checksum), position.seed)
  view.setUint32(headerOffsets.checksum, checksum, true)
  return { checksum, mask }
}

/** Masks the payload if the record would otherwise contain a zero sector. */
function maskZeros(bytes: Uint8Array, view: DataView, length: number, offset: number): void {
  if (!hasZeroSector(bytes, 0, bytes.length, offset)) return
  const payload = bytes.subarray(recordHeaderSize, recordHeaderSize + length)
  const excluded = unusableMasks(payload, offset + recordHeaderSize)
  // Try masks from an arbitrary start, in a sequence that visits every u32. Each sector rules out at most one
  // mask, so the search stays linear even for a crafted payload.
  let mask = 0x5bd1_e995
  while (excluded.has(mask)) mask = (mask * 5 + 1) >>> 0
  applyMask(payload, mask)
  view.setUint32(headerOffsets.mask, mask, true)
}

/** Returns the masks that would leave some sector of the payload all zero. */
function unusableMasks(payload: Uint8Array, offset: number): ReadonlySet<number> {
  const masks = new Set([0])
  for (let start = 0; start < payload.length;) {
    const end = Math.min(payload.length, start + sectorSize - ((offset + start) % sectorSize))
    const mask = zeroingMask(payload, start, end)
    if (mask !== null) masks.add(mask)
    start = end
  }
  return masks
}

/** Returns the mask that zeroes the range, which exists only if the range repeats a four-byte pattern. */
function zeroingMask(payload: Uint8Array, start: number, end: number): number | null {
  for (let i = start + 4; i < end; i++) if (payload[i] !== payload[i - 4]) return null
  let mask = 0
  for (let i = start; i < Math.min(end, start + 4); i++) mask |= (payload[i] as number) << (8 * (i & 3))
  return mask >>> 0
}

/** Rotates a payload's mask, so that it applies to the part of the payload that starts at `offset`. */
export function maskAt(mask: number, offset: number): number {
  const shift = 8 * (offset & 3)
  return ((mask >>> shift) | (mask << (32 - shift))) >>> 0
}

/** Masks or unmasks a payload in place. */
export function applyMask(payload: Uint8Array, mask: number): void {
  if (mask === 0) return
  const { length } = payload
  const view = new DataView(payload.buffer, payload.byteOffset, length)
  let i = 0
  for (; i + 4 <= length; i += 4) view.setInt32(i, view.getInt32(i, true) ^ mask, true)
  for (; i < length; i++) view.setUint8(i, view.getUint8(i) ^ (mask >>> (8 * (i & 3))))
}

/**
 * Returns whether the part of `[from, to)` in some sector is all zero. `offset` is the file offset of
 * `bytes[0]`.
 */
export function hasZeroSector(bytes: Uint8Array, from: number, to: number, offset: number): boolean {
  let start = from
  while (start < to) {
    const end = Math.min(to, (Math.floor((offset + start) / sectorSize) + 1) * sectorSize - offset)
    if (isZero(bytes, start, end)) return true
    start = end
  }
  return false
}

function isZero(bytes: Uint8Array, from: number, to: number): boolean {
  for (let i = from; i < to; i++) if (bytes[i] !== 0) return false
  return true
}

const zeroBlock = new Uint8Array(16 * 1024)

/** Returns the position after the last nonzero byte. */
export function endOfContent(bytes: Uint8Array): number {
  let end = bytes.length
  while (end > 0) {
    const start = Math.max(0, end - zeroBlock.length)
    if (Buffer.compare(bytes.subarray(start, end), zeroBlock.subarray(0, end - start)) !== 0) break
    end = start
  }
  while (end > 0 && bytes[end - 1] === 0) end--
  return end
}

/**
 * Returns the header at `start`, or `null` if it is damaged or was written for another file offset or
 * segment. `offset` is the file offset that corresponds to `start`.
 */
export function readRecordHeader(
  view: DataView,
  start: number,
  offset: number,
  seed: number,
): RecordHeader | null {
  if (start + recordHeaderSize > view.byteLength) return null
  if (view.getUint32(start + headerOffsets.offset, true) !== offset) return null
  const checksum = view.getUint32(start + headerOffsets.checksum, true)
  if (crc32(new Uint8Array(view.buffer, view.byteOffset + start, headerOffsets.checksum), seed) !== checksum)
    return null
  return {
    length: view.getUint32(start + headerOffsets.length, true),
    mask: view.getUint32(start + headerOffsets.mask, true),
    number: view.getUint32(start + headerOffsets.number, true),
    prevChecksum: view.getUint32(start + headerOffsets.prevChecksum, true),
    payloadChecksum: view.getUint32(start + headerOffsets.payloadChecksum, true),
    checksum,
  }
}

/**
 * Unmasks the payload of the record at `offset` in place and returns it, or returns `null` if it is damaged.
 */
export function readPayload(bytes: Uint8Array, offset: number, header: RecordHeader): Uint8Array | null {
  const start = offset + recordHeaderSize
  if (offset + recordSize(header.length) > bytes.length) return null
  for (let i = start + header.length; i < offset + recordSize(header.length); i++)
    if (bytes[i] !== padding) return null
  const payload = bytes.subarray(start, start + header.length)
  if (crc32(payload) !== header.payloadChecksum) return null
  applyMask(payload, header.mask)
  return payload
}

/**
 * Versions 3 and 4 have the same layout. Opening a log rewrites its manifest with version 4. A release that
 * reads only version 3 then refuses the whole log, whose entries it could misread.
 */
const formatVersion = 4
const oldestFormatVersion = 3
export const segmentHeaderSize = 512

const segmentMagic = 'QRTE-WAL'
/** A segment header and the manifest both start with a magic of 8 bytes and a u32 version. */
const versionOffset = 8
const contentOffset = 12

/** Identifies a WAL. Stored in the header of every file. */
export interface WalIdentity {
  readonly cluster: string
  /** The member name, or the node id in decimal. */
  readonly node: string
  /**
   * 16 random hex digits chosen at creation. They distinguish the WALs of one node before and after a wipe.
   */
  readonly walId: string
}

export interface SegmentHeader {
  readonly identity: WalIdentity
  readonly sequence: number
  /** The number of the first record. */
  readonly firstNumber: number
  /** The checksum of the record before the first, or 0 if there is none. */
  readonly prevChecksum: number
  /** The initial file size in bytes. The file grows if the next segment cannot be created. */
  readonly size: number
}

/** The name of a segment has its sequence number as 16 hex digits. */
export function segmentFileName(sequence: number): string {
  return `${sequence.toString(16).padStart(16, '0')}.wal`
}

/** Returns the sequence number in a segment's file name, or `null` for any other name. */
export function parseSequence(name: string): number | null {
  return /^[0-9a-f]{16}\.wal$/.test(name) ? Number.parseInt(name, 16) : null
}

/**
 * A segment is a header of 512 bytes, then records, then zeros.
 *
 *     header   = "QRTE-WAL" version:u32 identity sequence firstNumber prevChecksum size zeros checksum:u32
 *     identity = cluster:string node:string walId:string
 *
 * The checksum covers all preceding bytes.
 */
export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const writer = new ByteWriter(segmentHeaderSize)
  beginHeader(writer, segmentMagic)
  writeIdentity(writer, header.identity)
  writer.uvarint(header.sequence)
  writer.uvarint(header.firstNumber)
  writer.uvarint(header.prevChecksum)
  writer.uvarint(header.size)
  writer.reserve(segmentHeaderSize - writer.length)
  return finishHeader(writer.view())
}

/** Returns a segment header's checksum, which seeds the checksums of its records. */
export function checksumSeed(header: Uint8Array): number {
  return new DataView(header.buffer, header.byteOffset).getUint32(segmentHeaderSize - 4, true)
}

/** @throws WalError if the header is damaged or its version is unsupported */
export function decodeSegmentHeader(bytes: Uint8Array, file: string): SegmentHeader {
  if (bytes.length < segmentHeaderSize) {
    throw new WalError('ERR_WAL_CORRUPT', `The segment header is truncated to ${bytes.length} bytes`, {
      file,
    })
  }
  return readHeader(bytes.subarray(0, segmentHeaderSize), segmentMagic, file, (reader) => ({
    identity: readIdentity(reader),
    sequence: reader.uvarint(),
    firstNumber: reader.uvarint(),
    prevChecksum: reader.uvarint(),
    size: reader.uvarint(),
  }))
}

/**
 * Writes the magic and the version. These and the final checksum must keep their positions in every format
 * version, so that a newer format is not mistaken for corruption.
 */
function beginHeader(writer: ByteWriter, magic: string): void {
  writer.raw(new TextEncoder().encode(magic))
  writer.raw(Uint8Array.of(formatVersion, 0, 0, 0))
}

/** Writes the checksum into the last four bytes. */
function finishHeader(bytes: Uint8Array): Uint8Array {
  const end = bytes.length - 4
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(end, crc32(bytes.subarray(0, end)), true)
  return bytes
}

function isIntact(header: Uint8Array, magic: string): boolean {
  const end = header.length - 4
  if (end < contentOffset || new TextDecoder().decode(header.subarray(0, magic.length)) !== magic)
    return false
  return (
    new DataView(header.buffer, header.byteOffset).getUint32(end, true) === crc32(header.subarray(0, end))
  )
}

/** Verifies a header's magic, checksum and version, then decodes its fields with `read`. */
function readHeader<Content>(
  bytes: Uint8Array,
  magic: string,
  file: string,
  read: (reader: ByteReader) => Content,
): Content {
  if (!isIntact(bytes, magic)) {
    throw new WalError('ERR_WAL_CORRUPT', `The ${magic} file header is damaged`, {
      file,
      offset: 0,
    })
  }
  const version = new DataView(bytes.buffer, bytes.byteOffset).getUint32(versionOffset, true)
  if (version < oldestFormatVersion || version > formatVersion) {
    throw new WalError(
      'ERR_UNSUPPORTED_FORMAT',
      `Expected format version ${oldestFormatVersion} to ${formatVersion}, got ${version}`,
      { file },
    )
  }
  return read(new ByteReader(bytes.subarray(contentOffset)))
}

function writeIdentity(writer: ByteWriter, { cluster, node, walId }: WalIdentity): void {
  writer.text(cluster)
  writer.text(node)
  writer.text(walId)
}

function readIdentity(reader: ByteReader): WalIdentity {
  return { cluster: reader.text(), node: reader.text(), walId: reader.text() }
}

export function isSameWal(a: WalIdentity, b: WalIdentity): boolean {
  return a.cluster === b.cluster && a.node === b.node && a.walId === b.walId
}

export const manifestFile = 'MANIFEST'

const manifestMagic = 'QRTE-MAN'
/** The value of the two unused bytes of the manifest. */
const reserved = 0

export interface ListedSegment {
  readonly sequence: number
  /** The checksum of the segment header. */
  readonly seed: number
  /** The position of the first record. */
  readonly start: ChainPosition
  /** The position at which recovery stops reading the segment, or `null` for the newest segment. */
  readonly end: ChainPosition | null
}

/**
 * Lists the segments, so that recovery detects a missing one and ignores a deleted one that reappears after a
 * crash. It is rewritten only when a segment is added. Segments that were deleted since are named by `drop`
 * operations in the newest segment.
 */
export interface Manifest {
  readonly identity: WalIdentity
  /** Oldest first. */
  readonly segments: readonly ListedSegment[]
}

/**
 * Replaces the manifest atomically.
 *
 *     manifest = "QRTE-MAN" version:u32 identity 0:u8 count segment* 0:u8 checksum:u32
 *     segment  = sequence seed start [end]
 *
 * `start` and `end` are each a record number and the checksum of the record before it. The newest segment has
 * no `end`. Records after `end` are ignored.
 */
export function* writeManifest(directory: string, manifest: Manifest): FileSteps {
  yield* writeFileAtomic(directory, manifestFile, encodeManifest(manifest))
}

function encodeManifest({ identity, segments }: Manifest): Uint8Array {
  const writer = new ByteWriter()
  beginHeader(writer, manifestMagic)
  writeIdentity(writer, identity)
  writer.byte(reserved)
  writer.uvarint(segments.length)
  for (const { sequence, seed, start, end } of segments) {
    writer.uvarint(sequence).uvarint(seed).uvarint(start.number).uvarint(start.prevChecksum)
    if (end !== null) writer.uvarint(end.number).uvarint(end.prevChecksum)
  }
  writer.byte(reserved)
  writer.reserve(4)
  return finishHeader(writer.view())
}

/** @throws WalError if the manifest is damaged or its version is unsupported */
export function decodeManifest(bytes: Uint8Array, file: string): Manifest {
  // A manifest of format version 2 may consist of two copies. The first copy is read, so that the error is an
  // unsupported version. If the file counted as damaged, a repair would replace the directory.
  const firstHalf = bytes.subarray(0, bytes.length >> 1)
  return readHeader(isIntact(firstHalf, manifestMagic) ? firstHalf : bytes, manifestMagic, file, (reader) => {
    const identity = readIdentity(reader)
    reader.byte()
    const segments: ListedSegment[] = []
    for (let count = reader.uvarint(); count > 0; count--) {
      const [sequence, seed] = [reader.uvarint(), reader.uvarint()]
      const start = { number: reader.uvarint(), prevChecksum: reader.uvarint() }
      const end = count === 1 ? null : { number: reader.uvarint(), prevChecksum: reader.uvarint() }
      segments.push({ sequence, seed, start, end })
    }
    return { identity, segments }
  })
}
