/**
 * Records which command and which row have stored an object of the application. aliases.ts uses this mark to
 * refuse a shared object, through which a change of one row would also change another. The mark is a private
 * field that the application cannot see. A WeakMap would do the same, but an entry for each object of a row
 * would cost more than all the rest of the command that stores the row.
 */

import { FieldsOn } from './private-fields.ts'

export interface Mark {
  /** The id of the first command that has stored the object. */
  firstCommandId: number | undefined
  /** The contents that a date or a byte array had in that command, to detect a later change. */
  firstContents: readonly unknown[] | undefined
  /** The id of the latest row that has held the object at the end of a command. */
  latestRowId: number | undefined
}

/** `new Marked(object)` creates no object. It adds `#mark` to `object`, and returns `object`. */
class Marked extends FieldsOn {
  readonly #mark = newMark()

  static markOf(object: object): Mark | undefined {
    if (#mark in object) return object.#mark
    // JavaScript engines may refuse to add a private field to a frozen or sealed object.
    return Object.isExtensible(object) ? new Marked(object).#mark : undefined
  }
}

/** The marks of the objects that cannot be extended. */
const sealedMarks = /* @__PURE__ */ new WeakMap<object, Mark>()

/** Returns the mark of an object, which is empty at the first call. */
export function markOf(object: object): Mark {
  return Marked.markOf(object) ?? sealedMarks.getOrInsertComputed(object, newMark)
}

function newMark(): Mark {
  return { firstCommandId: undefined, firstContents: undefined, latestRowId: undefined }
}
