/**
 * Attaches a {@link Mark} to an object of the application, which cannot see it. A WeakMap would do the same,
 * but an entry for each object of a row would cost more than all the rest of the command.
 */

import { FieldsOn } from './private-fields.ts'

/** What aliases.ts knows about an object that has been stored. */
export interface Mark {
  /** The id of the first command that has stored the object. */
  command: number | undefined
  /** The contents that a date or a byte array had in that command. */
  constant: readonly unknown[] | undefined
  /** The id of the latest finished row that has the object. */
  row: number | undefined
}

class Marked extends FieldsOn {
  readonly #mark = newMark()

  static markOf(object: object): Mark | undefined {
    if (#mark in object) return object.#mark
    // JavaScript engines may refuse to add a private field to a frozen or sealed object.
    return Object.isExtensible(object) ? new Marked(object).#mark : undefined
  }
}

const sealedMarks = /* @__PURE__ */ new WeakMap<object, Mark>()

/** Returns the mark of an object, which is empty at the first call. */
export function markOf(object: object): Mark {
  return Marked.markOf(object) ?? sealedMarks.getOrInsertComputed(object, newMark)
}

function newMark(): Mark {
  return { command: undefined, constant: undefined, row: undefined }
}
