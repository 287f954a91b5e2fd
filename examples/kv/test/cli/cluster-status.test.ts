import { expect, test } from 'vitest'
import { formatStatusTable, formatSummary } from '../../cli/cluster-status.ts'
import { reachable, unreachable } from '../support/node-status.ts'

test.each([{ voters: ['n1', 'n2'] }, { voters: ['n1'], learners: ['n2'] }])(
  'names the leader of %j',
  (configuration) => {
    expect(formatSummary([reachable(1, configuration), reachable(2, configuration)])).toBe(
      '2 of 2 nodes reachable; node n1 is leader in term 3',
    )
  },
)

test('prints one line per node if all are unreachable', () => {
  expect(formatStatusTable([unreachable(1), unreachable(2)])).toHaveLength(3)
})

test('does not mistake a node that bootstrapped its own cluster for the leader', () => {
  const separate = reachable(3, { clusterId: '0000000000001', leader: 'n3', voters: ['n3'], term: 9 })
  expect(formatSummary([separate, reachable(1), reachable(2)])).toBe(
    '3 of 3 nodes reachable; node n3 belongs to another cluster; node n1 is leader in term 3',
  )
})
