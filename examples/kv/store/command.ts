/** The store's commands and their binary encoding. */

import type { Codec } from 'quorate'

export const maxKeyBytes = 1024
export const maxValueBytes = 1024 * 1024
/** Fits a key, a new value, an expected value and the length fields. */
export const maxCommandBytes = maxKeyBytes + 2 * maxValueBytes + 64

/** Precondition of a write, evaluated when the command is applied. */
export type Condition =
  | { readonly type: 'none' | 'absent' | 'exists' }
  | { readonly type: 'version'; readonly version: number }
  | { readonly type: 'value'; readonly value: Uint8Array }

export type Command =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array; readonly condition: Condition }
  | { readonly type: 'delete'; readonly key: string; readonly condition: Condition }
  | { readonly type: 'deletePrefix'; readonly prefix: string }
  /** Publishes a member's HTTP address, so that a client can discover the cluster from any one node. */
  | { readonly type: 'announce'; readonly member: string; readonly http: string }

const commandTypes = ['put', 'delete', 'announce', 'deletePrefix'] as const
const conditionTypes = ['none', 'version', 'absent', 'exists', 'value'] as const

/**
 * Layout, big-endian: `type:u8 condition:u8 keyLength:u16 key [operand] [value]`.
 *
 * The operand is `version:f64` or `length:u32 bytes`, depending on the condition. An `announce`
 * command stores the member as its key and the address as its value. `deletePrefix` stores the prefix as its key.
 */
export const commandCodec: Codec<Command> = {
  encode(command) {
    if (command.type === 'announce')
      return Buffer.concat([encodeHeader('announce', 'none', command.member), Buffer.from(command.http)])
    if (command.type === 'deletePrefix') return encodeHeader('deletePrefix', 'none', command.prefix)
    const { type, key, condition } = command
    const parts: Uint8Array[] = [encodeHeader(type, condition.type, key)]
    if (condition.type === 'version') parts.push(float64(condition.version))
    if (condition.type === 'value') parts.push(uint32(condition.value.length), condition.value)
    if (type === 'put') parts.push(command.value)
    return Buffer.concat(parts)
  },

  decode(bytes) {
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    const type = commandTypes[buffer.readUInt8(0)]
    const conditionType = conditionTypes[buffer.readUInt8(1)]
    let offset = 4 + buffer.readUInt16BE(2)
    if (type === undefined || conditionType === undefined || offset > buffer.length)
      throw new RangeError(`Cannot decode command: invalid header 0x${buffer.toString('hex', 0, 4)}`)
    const key = buffer.toString('utf8', 4, offset)
    if (type === 'announce') return { type, member: key, http: buffer.toString('utf8', offset) }
    if (type === 'deletePrefix') return { type, prefix: key }

    let condition: Condition
    if (conditionType === 'version') {
      condition = { type: conditionType, version: buffer.readDoubleBE(offset) }
      offset += 8
    } else if (conditionType === 'value') {
      const end = offset + 4 + buffer.readUInt32BE(offset)
      condition = { type: conditionType, value: bytes.subarray(offset + 4, end) }
      offset = end
    } else condition = { type: conditionType }
    if (type === 'delete') return { type, key, condition }
    // Copy the value: a view would keep the buffer of a whole batch of entries alive.
    return { type, key, condition, value: new Uint8Array(bytes.subarray(offset)) }
  },
}

function encodeHeader(type: Command['type'], condition: Condition['type'], key: string): Buffer {
  const keyLength = Buffer.byteLength(key)
  const buffer = Buffer.allocUnsafe(4 + keyLength)
  buffer.writeUInt8(commandTypes.indexOf(type), 0)
  buffer.writeUInt8(conditionTypes.indexOf(condition), 1)
  buffer.writeUInt16BE(keyLength, 2)
  buffer.write(key, 4)
  return buffer
}

function float64(value: number): Buffer {
  const buffer = Buffer.alloc(8)
  buffer.writeDoubleBE(value)
  return buffer
}

function uint32(value: number): Buffer {
  const buffer = Buffer.alloc(4)
  buffer.writeUInt32BE(value)
  return buffer
}
