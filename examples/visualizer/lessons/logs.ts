/** Lessons about what is in the logs. */

import { faultFreeConfig } from 'quorate/sim'
import { slotAt } from '../trace/log.ts'
import { leaderOf, type NodeView } from '../trace/view.ts'
import { acted, left, type Lesson, scenario, step, submit, traced } from './lesson.ts'

export const replication: Lesson = {
  name: 'replication',
  title: 'How a command is replicated',
  intro:
    'A client wants x set to 5. Follow the command from the leader through the logs to the state machines.',
  section: '§5.3',
  recording: scenario(5, { voters: 3 }, [[2.2, submit('x=5')]]),
  steps: [
    step(
      'The leader appends it',
      'A command goes to the leader, which puts it at the end of its log. Pale: not committed. Hatched: not even on its disk yet.',
      acted('submit'),
      1,
    ),
    step(
      'It goes to all others',
      'Each append (green) says what comes before the new entries, so that a follower can see whether its log matches up to there.',
      left('MsgApp'),
      16,
    ),
    step(
      'Written, then acknowledged',
      'A follower appends the entry, and answers (hollow) only when it is on its disk: the answer is a promise.',
      (fact, view) => fact.what === 'synced' && leaderOf(view)?.id !== fact.node,
      12,
    ),
    step(
      'Committed',
      'A majority holds it: the leader says that it is committed. From now on no leader without it can be elected.',
      (fact, view) =>
        fact.what === 'traced' && fact.event.type === 'committed' && leaderOf(view)?.id === fact.node,
      0,
    ),
    step(
      'Applied, and answered',
      'The leader applies it to its state machine and tells the client.',
      (fact) => fact.what === 'answered',
      1,
    ),
    step(
      'The others hear of it',
      'With the next message the followers learn how far is committed, and apply it too. The black line in the logs says how far each knows.',
      (fact, view) => fact.what === 'applied' && view.nodes.every(({ applied, log }) => applied === log.last),
      10,
    ),
  ],
  ends: (view) => view.nodes.every(({ commit, log }) => commit === log.last),
}

/** Nobody stands for election unless it is told to, and entries go one by one. */
const staged = { ...faultFreeConfig(8).raft, electionTick: 100, checkQuorum: false, maxSizePerMsg: 0 }

/** Does it hold the entry that the story is about: at index 3, of term 1? */
function holdsOld({ log, durable }: NodeView): boolean {
  return durable >= 3 && slotAt(log, 3)?.term === 1
}

export const figure8: Lesson = {
  name: 'figure-8',
  title: 'The commit rule of figure 8',
  intro:
    'An entry on a majority of disks need not be committed: the most surprising rule of Raft, with the story of the paper’s figure 8.',
  section: '§5.4.2',
  recording: scenario(8, { raft: staged, meanDelayMs: 1, minDelayMs: 30, syncMs: 3 }, [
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
      '(a) An entry on two of five',
      'n1 takes a=1 and gets it to n2 only. Then it crashes.',
      (fact) => fact.what === 'stopped' && fact.node === 1,
      20,
    ),
    step(
      '(b) n5 leads',
      'n5 is elected by n3 and n4, whose logs are no newer than its own. It appends an entry of term 2 at the same index, and crashes before anybody has it.',
      (fact) => fact.what === 'stopped' && fact.node === 5,
      20,
    ),
    step(
      '(c) n1 is back, and leads again',
      'In a later term. It goes on replicating the old entry of term 1.',
      traced('leaderElected', 1),
      30,
    ),
    step(
      '(c) On a majority, and not committed',
      'a=1 is now on three disks of five, and more. Yet the leader does not count it: it is of an earlier term. It would be committed only by an entry of the present term behind it.',
      (fact, view) => fact.what === 'synced' && view.nodes.filter(holdsOld).length >= 3,
      6,
    ),
    step(
      '(d) And rightly so',
      'n1 crashes. n5 comes back: its last entry is of term 2, newer than those of the others. So they may vote for it.',
      traced('leaderElected', 5),
      20,
    ),
    step(
      '(d) It is overwritten',
      'n5 replaces a=1 everywhere, on all those disks. Had n1 called it committed, something committed would be lost now.',
      (fact) =>
        fact.what === 'traced' && fact.event.type === 'entriesAppended' && fact.event.truncatedFrom === 3,
      20,
    ),
  ],
  ends: (view) => view.nodes.filter(({ id, log }) => id !== 1 && slotAt(log, 3)?.term === 2).length >= 3,
}

export const snapshot: Lesson = {
  name: 'snapshot',
  title: 'Snapshots, and who comes late',
  intro:
    'A log cannot grow for ever. What is applied is put into a snapshot, and the log before it is dropped.',
  section: '§7',
  recording: scenario(9, { voters: 3, snapshotEvery: 6, trailing: 2 }, [
    [1.6, { kind: 'crash', node: 3 }],
    ...Array.from({ length: 9 }, (_, at) => [2.9 + at * 0.1, submit(`k${at % 3}=${at + 1}`)] as const),
    [4.2, { kind: 'restart', node: 3 }],
  ]),
  steps: [
    step('n3 is down', 'It misses everything that comes now.', (fact) => fact.what === 'stopped', 20),
    step(
      'A snapshot',
      'Enough is applied: this node writes its state down as a snapshot (grey block), and drops the log before it, but for a few entries.',
      (fact) => fact.what === 'snapshotted',
      10,
    ),
    step(
      'n3 comes back',
      'Its log ends where the logs of the others do not even begin any more.',
      (fact) => fact.what === 'started' && fact.at > 0,
      30,
    ),
    step(
      'The leader sends its snapshot',
      'What n3 lacks is compacted. So it gets the whole state (square) instead of entries.',
      left('MsgSnap'),
      20,
    ),
    step(
      'In place of its log',
      'n3 puts the snapshot in place of its state and of its log, and goes on from there with entries.',
      (fact) => fact.what === 'restored',
      10,
    ),
  ],
  ends: ({ nodes: [one, , three] }) =>
    one !== undefined && three !== undefined && three.snapshot > 1 && three.commit === one.commit,
}
