/** Types for the generated code that the benchmark calls. */

import type { Append } from './append.ts'

interface Writer {
  finish(): Uint8Array
}

export declare const bench: {
  readonly Message: {
    encode(message: Append): Writer
    decode(bytes: Uint8Array): Append
  }
}
