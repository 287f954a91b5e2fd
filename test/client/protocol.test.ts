import { expect, test } from 'vitest'
import { RaftError } from '../../src/base/errors.ts'
import { decodeError, encodeError } from '../../src/client/protocol.ts'

/** Returns what a client makes of a denial by a member of 1.0.0-rc.5, which sends no `applied`. */
const earlierDenial = (fix: string): RaftError =>
  decodeError(encodeError(new RaftError('ERR_PERMISSION_DENIED', 'Node a does not grant', fix)))

test('a denial by a member of an earlier release was not applied', () => {
  const fix = 'If the client should have that access, grant it in the `permissions` of all members'
  expect(earlierDenial(fix)).toMatchObject({ code: 'ERR_PERMISSION_DENIED', applied: 'no' })
})

test('a denial by a member of an earlier release stays in doubt if its advice says so', () => {
  const fix =
    'If this is a retry, the command may have been applied, so check its effect before you send it with another key. Otherwise, each distinct command needs its own key'
  expect(earlierDenial(fix)).not.toHaveProperty('applied')
})
