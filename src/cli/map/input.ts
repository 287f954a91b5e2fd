/** Reads what an operator passes to the commands for maps. No error quotes the input, which may be secret. */

import { createReadStream } from 'node:fs'
import { addAbortSignal, type Readable } from 'node:stream'
import type { Values } from '../command.ts'
import { usageError } from '../errors.ts'
import { formatBytes, printable, type Terminal } from '../terminal.ts'

/** The message completes a sentence whose subject is a part of the input, as in "is not valid JSON". */
export class InputError extends Error {}

/**
 * Calls `read`, and gives its `InputError` a subject.
 * @param subject - is called only after an error
 */
export function reading<Result>(subject: () => string, read: () => Result): Result {
  try {
    return read()
  } catch (error) {
    throw error instanceof InputError ? usageError(`${subject()} ${error.message}`) : error
  }
}

export function describeFile(file: string): string {
  return file === '-' ? 'standard input' : printable(file)
}

/** Reads a file, or standard input for `-`. */
export async function readInput(file: string, maxBytes: number, { io, signal }: Terminal): Promise<Buffer> {
  const chunks: Buffer[] = []
  let size = 0
  try {
    const stream = file === '-' ? (io.stdin as Readable) : createReadStream(file, { highWaterMark: 2 ** 20 })
    for await (const chunk of addAbortSignal(signal, stream) as AsyncIterable<Buffer>) {
      chunks.push(chunk)
      size += chunk.length
      if (size > maxBytes) break
    }
  } catch (error) {
    throw usageError(`Cannot read ${describeFile(file)}: ${(error as NodeJS.ErrnoException).code}`)
  }
  if (size <= maxBytes) return Buffer.concat(chunks)
  throw usageError(`Cannot read ${describeFile(file)}, because it has more than ${formatBytes(maxBytes)}`)
}

const fileDecoder = new TextDecoder('utf-8', { fatal: true })

/** Decodes a file or one of its lines, without a byte order mark. */
export function decodeFile(bytes: Uint8Array): string {
  try {
    return fileDecoder.decode(bytes)
  } catch {
    throw new InputError(
      'is not UTF-8. Save the file as UTF-8. In Windows PowerShell, `>` writes UTF-16, so redirect the output in cmd.exe',
    )
  }
}

/** Returns `null` unless the text is base64. `Buffer.from` alone would skip any other character. */
export function decodeBase64(text: unknown): Uint8Array | null {
  if (typeof text !== 'string') return null
  const bytes = Buffer.from(text, 'base64')
  return bytes.toString('base64') === text ? new Uint8Array(bytes) : null
}

/**
 * @param fix - follows the message for invalid JSON
 * @throws InputError if the text is not JSON, or has an integer that would be rounded, such as a 64-bit id
 */
export function parseJson(text: string, fix = ''): unknown {
  let json: unknown
  try {
    json = JSON.parse(text)
  } catch {
    throw new InputError(
      `is not valid JSON${text.includes('\0') ? ', and has zero bytes, as UTF-16 has' : ''}${fix}`,
    )
  }
  const withoutStrings = text.replaceAll(/\\./g, '').replaceAll(/"[^"]*"/g, '')
  if (withoutStrings.match(/-?\d[\d.e+-]*/gi)?.some(isRounded) === true)
    throw new InputError('has a number that JavaScript cannot represent exactly. Store it as a string')
  return json
}

function isRounded(digits: string): boolean {
  const number = Number(digits)
  if (!Number.isFinite(number)) return true
  const integer = /^(-?\d+)(\.0+)?$/.exec(digits)?.[1]
  return integer !== undefined && integer !== String(number) && BigInt(integer) !== BigInt(number)
}

export type ValueType = 'json' | 'text' | 'bytes'

export function valueTypeOption({ as: type }: Values): ValueType | undefined {
  if (type === undefined || type === 'json' || type === 'text' || type === 'bytes') return type
  throw usageError('Expected json, text or bytes in --as')
}

export function integerOption(
  values: Values,
  name: 'ttl-ms' | 'expected-revision',
  min: number,
): number | undefined {
  const text = values[name]
  if (text === undefined) return undefined
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text)) && Number(text) >= min) return Number(text)
  throw usageError(`Expected an integer of at least ${min} in --${name}, got "${text}"`)
}
