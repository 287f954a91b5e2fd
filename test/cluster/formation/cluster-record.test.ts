import { expect, test } from 'vitest'
import { isSameCluster, newCluster } from '../../../src/cluster/peers/identity/cluster-record.ts'

test('clusters whose initial members have the same names and addresses, but other ids, are different', () => {
  const bootstrap = (id: number) =>
    newCluster([{ id, name: 'a', address: 'a:1', storageId: id }], null, { version: 1, formatLevel: 1 }, 3)
  expect(isSameCluster(bootstrap(5_000_001), bootstrap(5_000_001))).toBe(true)
  expect(isSameCluster(bootstrap(5_000_001), bootstrap(5_000_002))).toBe(false)
})
