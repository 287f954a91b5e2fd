import { expect, test } from 'vitest'
import { readSource } from '../../tools/support/repository.ts'

interface Evidence {
  /** The condition that the simulators check under random faults. */
  readonly invariant: string
  /** The file of each test, and a part of its title. */
  readonly tests: readonly (readonly [file: string, title: string])[]
}

/** What checks each guarantee, by its heading in docs/guide/guarantees.md. */
const evidence: Readonly<Record<string, Evidence>> = {
  Durability: {
    invariant: 'CommitDurability',
    tests: [
      [
        'test/cluster/driver/write-queue.test.ts',
        'a command is acknowledged only when it is durable on a majority',
      ],
      ['test/cluster/api/raft-node.test.ts', 'acknowledged commands survive a power loss on all nodes'],
    ],
  },
  'One order': {
    invariant: 'DeterministicApply',
    tests: [
      [
        'test/cluster/requests/proposals.test.ts',
        'concurrent proposals on all nodes are applied once, in one order',
      ],
    ],
  },
  Linearizability: {
    invariant: 'Linearizability',
    tests: [
      ['test/cluster/requests/reads.test.ts', 'a deposed leader serves no read until it has caught up'],
      [
        'test/cluster/requests/reads.test.ts',
        'a lagging follower waits for the read index, except for a local read',
      ],
    ],
  },
  'At most once': {
    invariant: 'AtMostOnce',
    tests: [
      [
        'test/cluster/requests/proposals.test.ts',
        'a proposal that the next leader commits is not submitted again',
      ],
      ['test/client/at-most-once.test.ts', 'is not applied again after the eviction'],
      ['test/cluster/state/sessions.test.ts', 'deduplicate across nodes and restarts, until they expire'],
    ],
  },
  'Definite refusals': {
    invariant: 'RefusedNeverApplied',
    tests: [
      ['test/cluster/requests/proposals.test.ts', 'a proposal without a leader is refused and never applied'],
      ['test/client/client.test.ts', 'are refused only if no attempt can have been applied'],
    ],
  },
  'One leader per term': {
    invariant: 'ElectionSafety',
    tests: [['test/core/paper/figure-3-properties.test.ts', 'at most one leader is elected in a term']],
  },
  Availability: {
    invariant: 'Liveness',
    tests: [['test/cluster/driver/failover.test.ts', 'voters replace a crashed leader at once']],
  },
  Transactions: {
    invariant: 'SerialExecution',
    tests: [
      [
        'test/machines/data/tables.test.ts',
        'a command or a timer handler that throws changes no row, timer or event',
      ],
    ],
  },
  Timers: {
    invariant: 'SerialExecution',
    tests: [
      ['test/machines/data/timers.test.ts', 'timers fire once and on time, across a snapshot and a failover'],
    ],
  },
  Watchers: {
    invariant: 'GapFreeWatch',
    tests: [
      [
        'test/machines/watch/watch.test.ts',
        'a watcher continues through a snapshot, and resumes on another member',
      ],
    ],
  },
  Locks: {
    invariant: 'MutualExclusion',
    tests: [
      [
        'test/machines/built-in/locks/locks.test.ts',
        'an isolated holder is aborted before the lock passes on',
      ],
    ],
  },
  Jobs: {
    invariant: 'NoLostSlot',
    tests: [
      [
        'test/machines/built-in/jobs/scheduler.test.ts',
        'a run that is cut off is aborted, and repeated before the later slots',
      ],
    ],
  },
  Migrations: {
    invariant: 'SerialExecution',
    tests: [
      [
        'test/machines/releases/migrations.test.ts',
        'converts each row once, through snapshots and a leader change',
      ],
      ['test/machines/releases/migrations.test.ts', 'a migration that throws leaves the old data in service'],
      ['test/machines/releases/rollback.test.ts', 'the earlier release starts'],
    ],
  },
  'Cloned and old data': {
    invariant: 'OneProcess',
    tests: [['test/cluster/formation/clones.test.ts', 'one process is shut out']],
  },
}

test('each guarantee has its evidence', () => {
  const headings = readSource('docs/guide/guarantees.md').match(/(?<=^### ).*|(?<=^## )Cloned.*/gm)
  expect(Object.keys(evidence)).toEqual(headings)
})

test.each(Object.entries(evidence))(
  'the tests and the invariant of "%s" exist',
  (_, { invariant, tests }) => {
    expect(tests.filter(([file, title]) => !readSource(file).includes(title))).toEqual([])
    const invariants =
      readSource('tools/sim/node/world.ts') + readSource('tools/sim/common/checkers/context.ts')
    expect(invariants).toContain(invariant)
  },
)
