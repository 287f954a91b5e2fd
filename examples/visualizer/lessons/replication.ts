/** Lessons about replication, commitment and snapshots. */

import { faultFreeConfig } from 'quorate/sim/raw-node'
import { slotAt } from '../trace/log.ts'
import { leaderOf, type NodeView } from '../trace/view.ts'
import { actionTaken, sent, type Lesson, scenario, step, submit, traced } from './lesson.ts'

export const replication: Lesson = {
  name: 'replication',
  title: 'How a command is replicated',
  intro:
    'A client wants x set to 5. Follow the command from the leader through the logs to the state machines.',
  section: '§5.3',
  recording: scenario(5, { voters: 3 }, [[2.2, submit('x=5')]]),
  steps: [
    step(
      'The leader appends an entry',
      'The leader appends the command to its log. The entry is pale because it is uncommitted, and hatched because it is not on disk yet.',
      actionTaken('submit'),
      1,
    ),
    step(
      'The leader sends the entry',
      'Each append (green) includes the index and term of the preceding entry, so the follower can check that its log matches.',
      sent('MsgApp'),
      16,
    ),
    step(
      'A follower persists and acknowledges',
      'The follower responds (hollow) only after the entry is on disk, because the leader relies on that copy surviving a crash.',
      (record, view) => record.type === 'synced' && leaderOf(view)?.id !== record.node,
      12,
    ),
    step(
      'The leader commits',
      'A majority has stored the entry, so the leader commits it. Every future leader will have this entry.',
      (record, view) =>
        record.type === 'traced' && record.event.type === 'committed' && leaderOf(view)?.id === record.node,
      0,
    ),
    step(
      'The client gets a response',
      'The leader applies the entry to its state machine and responds to the client.',
      (record) => record.type === 'responded',
      1,
    ),
    step(
      'The followers apply the entry',
      'The leader’s next message carries the new commit index. The vertical line in the logs marks the commit index of each node.',
      (record, view) =>
        record.type === 'applied' && view.nodes.every(({ applied, log }) => applied === log.last),
      10,
    ),
  ],
  checkFinalState: (view) => view.nodes.every(({ commit, log }) => commit === log.last),
}

/** Elections happen only when scripted, and each append carries at most one entry. */
const scriptedOptions = {
  ...faultFreeConfig(8).raft,
  electionTick: 100,
  checkQuorum: false,
  maxSizePerMsg: 0,
}

/** Returns whether a node has persisted `a=1`, the term 1 entry at index 3. */
function hasOldEntry({ log, durable }: NodeView): boolean {
  return durable >= 3 && slotAt(log, 3)?.term === 1
}

export const figure8: Lesson = {
  name: 'figure-8',
  title: 'The commit rule of figure 8',
  intro:
    'An entry stored on a majority is not necessarily committed. This lesson follows figure 8 of the Raft paper.',
  section: '§5.4.2',
  recording: scenario(8, { raft: scriptedOptions, meanDelayMs: 1, minDelayMs: 30, syncMs: 3 }, [
    [0.1, { kind: 'campaign', node: 1 }],
    [1, { kind: 'partition', groups: [[1, 2]] }],
    [1.05, submit('a=1', 1)],
    [1.4, { kind: 'crash', node: 1 }],
    [1.45, { kind: 'heal' }],
    [1.5, { kind: 'campaign', node: 5 }],
    [1.59, { kind: 'partition', groups: [[5]] }],
    [1.9, { kind: 'crash', node: 5 }],
    [1.95, { kind: 'heal' }],
    [2, { kind: 'restart', node: 1 }],
    [2.1, { kind: 'campaign', node: 1 }],
    [2.4, { kind: 'campaign', node: 1 }],
    [2.603, { kind: 'partition', groups: [[1]] }],
    [2.75, { kind: 'crash', node: 1 }],
    [2.8, { kind: 'heal' }],
    [2.9, { kind: 'restart', node: 5 }],
    [3, { kind: 'campaign', node: 5 }],
    [3.3, { kind: 'campaign', node: 5 }],
  ]),
  steps: [
    step('(a) n1 leads', 'n1 is elected in term 1.', traced('leaderElected', 1), 120),
    step(
      '(a) An entry reaches two nodes',
      'n1 appends a=1, replicates it only to n2, and crashes.',
      (record) => record.type === 'stopped' && record.node === 1,
      20,
    ),
    step(
      '(b) n5 leads',
      'n5 wins with votes from n3 and n4, whose logs match its own. It appends a term 2 entry at the same index and crashes before replicating it.',
      (record) => record.type === 'stopped' && record.node === 5,
      20,
    ),
    step(
      '(c) n1 leads again',
      'n1 restarts, wins a higher term and resumes replicating its term 1 entry.',
      traced('leaderElected', 1),
      30,
    ),
    step(
      '(c) On a majority, but not committed',
      'a=1 is now stored on a majority. A leader never commits an entry from an earlier term by counting replicas: it must first commit a later entry from its own term.',
      (record, view) => record.type === 'synced' && view.nodes.filter(hasOldEntry).length >= 3,
      6,
    ),
    step(
      '(d) n5 leads again',
      'n1 crashes and n5 restarts. The log of n5 ended with a term 2 entry, which made it more up to date than the logs of n3 and n4, so they elected n5.',
      traced('leaderElected', 5),
      20,
    ),
    step(
      '(d) The entry is overwritten',
      'n5 overwrites a=1 on its followers. If n1 had committed that entry, a committed write would now be lost.',
      (record) =>
        record.type === 'traced' &&
        record.event.type === 'entriesAppended' &&
        record.event.truncatedFrom === 3,
      20,
    ),
  ],
  checkFinalState: (view) =>
    view.nodes.filter(({ id, log }) => id !== 1 && slotAt(log, 3)?.term === 2).length >= 3,
}

export const snapshot: Lesson = {
  name: 'snapshot',
  title: 'Catching up from a snapshot',
  intro:
    'A log cannot grow forever. Each node saves its state in a snapshot and discards the entries that the snapshot covers.',
  section: '§7',
  recording: scenario(9, { voters: 3, snapshotEvery: 6, trailingEntries: 2 }, [
    [1.6, { kind: 'crash', node: 3 }],
    ...Array.from({ length: 9 }, (_, i) => [2.9 + i * 0.1, submit(`k${i % 3}=${i + 1}`)] as const),
    [4.2, { kind: 'restart', node: 3 }],
  ]),
  steps: [
    step('n3 is down', 'n3 will miss the next nine commands.', (record) => record.type === 'stopped', 20),
    step(
      'A node takes a snapshot',
      'This node saves its state as a snapshot (gray block) and compacts its log, keeping a few trailing entries.',
      (record) => record.type === 'snapshotted',
      10,
    ),
    step(
      'n3 restarts',
      'The other nodes have already compacted the entries that n3 needs next.',
      (record) => record.type === 'started' && record.at > 0,
      30,
    ),
    step(
      'The leader sends its snapshot',
      'The leader sends a snapshot of its state (square) in place of the compacted entries.',
      sent('MsgSnap'),
      20,
    ),
    step(
      'n3 installs the snapshot',
      'n3 replaces its state and log with the snapshot. Normal replication resumes from there.',
      (record) => record.type === 'restored',
      10,
    ),
  ],
  checkFinalState: ({ nodes: [first, , third] }) =>
    first !== undefined && third !== undefined && third.snapshot > 1 && third.commit === first.commit,
}
