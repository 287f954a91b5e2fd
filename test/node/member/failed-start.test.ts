import { expect, test } from 'vitest'
import { type FailedStart, shouldDeleteLog } from '../../../src/node/member/directory-store.ts'

const firstStart: FailedStart = {
  isNewDirectory: true,
  wasBlank: true,
  contents: 'raft-state',
  isInitialMember: false,
  hasOnDiskState: false,
  hasFailedToListen: false,
}
const portInUse = { hasFailedToListen: true }
const initialMember = { contents: 'only-metadata', isInitialMember: true } as const

test.each<[string, Partial<FailedStart>]>([
  ['holds nothing', { contents: 'nothing', isInitialMember: true, hasOnDiskState: true }],
  ['holds only the metadata of a joining node', { contents: 'only-metadata', hasOnDiskState: true }],
  ['was bootstrapped, if the port is in use', portInUse],
  ['holds the metadata of an initial member, if the port is in use', { ...initialMember, ...portInUse }],
])('a failed start deletes a new log that %s', (_, start) => {
  expect(shouldDeleteLog({ ...firstStart, ...start })).toBe(true)
})

test.each<[string, Partial<FailedStart>]>([
  ['existed before, even if it holds nothing', { isNewDirectory: false, contents: 'nothing' }],
  ['existed before, even if the port is in use', { isNewDirectory: false, ...portInUse }],
  ['had data when it was opened', { wasBlank: false, ...portInUse }],
  ['holds the metadata of an initial member', initialMember],
  ['peers may have seen', {}],
  ['a database refers to', { hasOnDiskState: true, ...portInUse }],
])('a failed start keeps a log that %s', (_, start) => {
  expect(shouldDeleteLog({ ...firstStart, ...start })).toBe(false)
})
