/** Entries without a gap, in an array that is used again: held against a plain list that is made anew each time. */

import type { Entry } from 'quorate'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { EntryList } from '../../src/core/entry-list.ts'
import { entriesOf, entry, termsOf } from '../support/entries.ts'

/** Entries 5 to 8, of terms 1 to 4. */
function four(): EntryList {
  const list = new EntryList(5, 16)
  for (const one of entriesOf([1, 2, 3, 4], 5)) list.push(one)
  return list
}

const all = (list: EntryList): Entry[] => list.slice(list.first, list.next, Infinity)

describe('a list of entries', () => {
  test('begins empty at the index it is given, and grows behind that', () => {
    const list = new EntryList(5, 16)
    expect([list.first, list.next, all(list)]).toEqual([5, 5, []])
    list.push(entry(5, 1))
    expect([list.first, list.next, all(list)]).toEqual([5, 6, [entry(5, 1)]])
  })

  test('has nothing before its first entry and behind its last', () => {
    const list = four()
    list.dropBefore(6)
    expect([4, 5, 6, 8, 9].map((index) => list.at(index)?.term)).toEqual([
      undefined,
      undefined,
      2,
      4,
      undefined,
    ])
  })

  test('is cut off at the end: what is not there cuts nothing', () => {
    const list = four()
    list.cutOff(9)
    expect(termsOf(all(list))).toEqual([1, 2, 3, 4])
    list.cutOff(7)
    expect([list.next, termsOf(all(list)), list.at(7)]).toEqual([7, [1, 2], undefined])
  })

  test('answers copies, up to a size but at least one', () => {
    const list = four()
    const some = list.slice(6, 9, 0)
    expect(termsOf(some)).toEqual([2])
    some.length = 0
    expect(termsOf(list.slice(6, 8, Infinity))).toEqual([2, 3])
  })

  test('goes on elsewhere without what it held', () => {
    const list = four()
    list.restartAt(20)
    expect([list.first, list.next, list.at(8), list.at(20)]).toEqual([20, 20, undefined, undefined])
  })
})

test('whatever is added, cut off and dropped, in whatever order, it is as a plain list has it', () => {
  const move = fc.tuple(fc.constantFrom('push', 'cut', 'drop', 'restart'), fc.nat(40))
  fc.assert(
    fc.property(fc.array(move, { maxLength: 200 }), fc.nat(20), (moves, mostKept) => {
      const list = new EntryList(1, mostKept)
      let [first, plain] = [1, [] as Entry[]]
      for (const [kind, size] of moves) {
        const index = first + Math.min(size, plain.length)
        if (kind === 'push') {
          const more = entriesOf(
            Array.from({ length: size }, () => size + 1),
            first + plain.length,
          )
          for (const one of more) list.push(one)
          plain = plain.concat(more)
        } else if (kind === 'cut') {
          list.cutOff(index)
          plain = plain.slice(0, index - first)
        } else {
          if (kind === 'drop') list.dropBefore(index)
          else list.restartAt(index)
          plain = kind === 'drop' ? plain.slice(index - first) : []
          first = index
        }
        expect([list.first, list.next]).toEqual([first, first + plain.length])
        expect(all(list)).toEqual(plain)
        expect([list.at(first - 1), list.at(list.next)]).toEqual([undefined, undefined])
      }
    }),
  )
})
