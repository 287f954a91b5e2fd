import { expect, test } from 'vitest'
import { readSource } from '../../tools/support/repository.ts'

type EventFields = [type: string, fields: string[]]

/** Returns the members of the interface `NodeEvents`. */
function declaredEvents(): EventFields[] {
  const source = readSource('src/cluster/api/events.ts').replaceAll(/\/\*\*.*?\*\//gs, '')
  const body = /^export interface NodeEvents \{(.*?)^\}/ms.exec(source)?.[1] ?? ''
  const members = body.split(/^ {2}(?=\w)/m).slice(1)
  return members.map((member) => {
    const [type = '', ...fields] = member.match(/\w+(?=\??:)/g) ?? []
    return [type, fields.toSorted()]
  })
}

/** Returns the events in the table of the reference. A row may list several types with the same fields. */
function documentedEvents(): EventFields[] {
  const rows = readSource('docs/reference/errors.md').match(/^\| `.*/gm) ?? []
  return rows.flatMap((row) => {
    const [, types = [], fields = []] = row.split('|').map((cell): string[] => cell.match(/\w+/g) ?? [])
    return types.map((type): EventFields => [type, fields.toSorted()])
  })
}

test('the event reference lists each event with its fields, and no other', () => {
  const declared = declaredEvents()
  expect(declared).not.toEqual([])
  expect(Object.fromEntries(documentedEvents())).toEqual(Object.fromEntries(declared))
})
