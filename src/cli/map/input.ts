/** Reads what an operator passes to the commands for maps. No error quotes the input, which may be secret. */

import { createReadStream } from 'node:fs'
import { addAbortSignal, type Readable } from 'node:stream'
import { usageError } from '../errors.ts'
import { formatBytes, printable, type Terminal } from '../terminal.ts'

/** The message completes a sentence whose subject is a part of the input, as in "is not valid JSON". */
export class InputError extends Error {}

/**
 * Calls `read`, and gives its `InputError` a subject.
 * @param subject - may be a function, which is called only after an error
 */
export function reading<Result>(subject: string | (() => string), read: () => Result): Result {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof InputError)) throw error
    throw usageError(`${typeof subject === 'string' ? subject : subject()} ${error.message}`)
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

/**
 * Decodes a file or one of its lines, without a byte order mark.
 * @param fix - follows the message for bytes that are neither UTF-8 nor marked as UTF-16
 */
export function decodeFile(bytes: Uint8Array, fix = 'Save the file as UTF-8'): string {
  try {
    return fileDecoder.decode(bytes)
  } catch {
    // FF FE is the byte order mark of UTF-16.
    if (bytes[0] !== 0xff || bytes[1] !== 0xfe) throw new InputError(`is not UTF-8. ${fix}`)
    throw new InputError(
      'is UTF-16, not UTF-8. Save the file as UTF-8. In Windows PowerShell, `>` writes UTF-16, so redirect the output in cmd.exe',
    )
  }
}

/** Returns `null` unless the text is base64. `Buffer.from` alone would skip any other character. */
export function decodeBase64(text: unknown): Uint8Array | null {
  if (typeof text !== 'string') return null
  const bytes = Buffer.from(text, 'base64')
  return bytes.toString('base64') === text ? new Uint8Array(bytes) : null
}
