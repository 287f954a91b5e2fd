/** Lessons about who leads. */

import { faultFreeConfig } from 'quorate/sim'
import { leaderOf, termOf } from '../trace/view.ts'
import { acted, left, type Lesson, scenario, step, submit, traced } from './lesson.ts'

export const election: Lesson = {
  name: 'election',
  title: 'How a leader is elected',
  intro:
    'Five nodes, no leader. Each waits for a time of its own; whoever waits the shortest asks for votes.',
  section: '§5.2',
  recording: scenario(7, {}, [[2.6, { kind: 'crash', node: 'leader' }]]),
  steps: [
    step(
      'Everybody follows',
      'All five nodes start as followers. The ring around each is its election timer: it runs out at a random time, so that mostly only one node stands for election.',
      (fact) => fact.what === 'started' && fact.node === 5,
      200,
    ),
    step(
      'A timer has run out',
      'This node has heard of no leader. It begins a new term, votes for itself, and asks all others for their vote (orange triangles).',
      traced('electionStarted'),
      22,
    ),
    step(
      'A vote',
      'A node votes once in a term, for the first candidate whose log is at least as new as its own. The vote is written to disk before it is sent: it must survive a crash.',
      traced('voteGranted'),
      14,
    ),
    step(
      'A majority',
      'Three of five are a majority: it leads. Two majorities always share a node, and nobody votes twice in a term, so there can be no second leader in this term.',
      traced('leaderElected'),
      6,
    ),
    step(
      'Heartbeats',
      'The leader sends heartbeats. With each that arrives the timer of its receiver starts again.',
      left('MsgHeartbeat'),
      20,
    ),
    step(
      'The leader crashes',
      'No heartbeats any more. Nobody is told; the timers just run on.',
      (fact) => fact.what === 'stopped',
      40,
    ),
    step(
      'Another one leads',
      'The next timer has run out, in a later term. Should the old leader come back, its messages are of an earlier term, and nobody follows them.',
      traced('leaderElected'),
      6,
    ),
  ],
  ends: (view) => termOf(view) >= 2 && leaderOf(view) !== null,
}

export const partition: Lesson = {
  name: 'partition',
  title: 'A network that comes apart',
  intro: 'The leader and one other are cut off from the other three. Only one side can go on.',
  section: '§5.2, §5.3, thesis §6.2',
  recording: scenario(7, {}, [
    [2, { kind: 'partition', groups: [[4, 5]] }],
    [2.1, submit('old=1', 4)],
    [4.4, submit('new=2')],
    [5, { kind: 'heal' }],
  ]),
  steps: [
    step(
      'Cut in two',
      'n4 leads, and only n5 still hears it. What is sent across is lost.',
      acted('partition'),
      40,
    ),
    step(
      'A command for the smaller side',
      'n4 still takes commands. The entry is on two nodes of five: that is no majority, so it stays pale, and its client gets no answer.',
      acted('submit'),
      120,
    ),
    step(
      'The larger side elects',
      'Three of five can elect a leader, in a later term.',
      traced('leaderElected'),
      6,
    ),
    step(
      'It gives up',
      'A leader that has not heard of a majority for an election timeout steps down, so that its clients look elsewhere.',
      traced('steppedDown'),
      6,
    ),
    step(
      'And commits',
      'What is proposed here is committed. At one and the same index the two sides now have different entries: one is committed, the other never will be.',
      (fact) => fact.what === 'answered' && fact.reply.is === 'done',
      6,
    ),
    step(
      'Whole again',
      'The nodes of the smaller side hear of the later term and follow.',
      acted('heal'),
      30,
    ),
    step(
      'What was never committed is cut off',
      'The logs differ, so the follower throws its tail away and takes that of the leader. Nobody was promised anything about it.',
      (fact) =>
        fact.what === 'traced' && fact.event.type === 'entriesAppended' && fact.event.truncatedFrom !== null,
      10,
    ),
  ],
  ends: (view) => view.links.length === 0 && termOf(view) >= 2,
}

export const preVote: Lesson = {
  name: 'pre-vote',
  title: 'PreVote: ask before you disturb',
  intro:
    'A node that is cut off would raise its term again and again, and depose a healthy leader when it comes back. With PreVote it first asks whether it could win at all.',
  section: 'thesis §9.6',
  recording: scenario(12, { voters: 3, raft: { ...faultFreeConfig(12).raft, preVote: true } }, [
    [2, { kind: 'partition', groups: [[1]] }],
    [5, { kind: 'heal' }],
  ]),
  steps: [
    step(
      'It asks around',
      'With PreVote even the first election begins with a question: “would you vote for me?” Nobody changes its term or its vote by it.',
      traced('electionStarted'),
      20,
    ),
    step('A leader', 'A majority would, so it stood for election, and won.', traced('leaderElected'), 6),
    step('n1 is cut off', 'It hears nobody. Its timer will run out again and again.', acted('partition'), 30),
    step(
      'It asks, and nobody hears it',
      'Without a majority of yeses there is no election: its term stays what it was. Without PreVote it would rise with each attempt.',
      traced('electionStarted', 1),
      20,
    ),
    step(
      'Back again',
      'It comes back with the same term as the others, and simply follows. The leader was never disturbed.',
      acted('heal'),
      300,
    ),
  ],
  ends: (view) =>
    termOf(view) === 1 && leaderOf(view) !== null && view.nodes.every(({ status }) => status?.term === 1),
}
