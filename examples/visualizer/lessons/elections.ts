/** Lessons about leader election. */

import { faultFreeConfig } from 'quorate/sim/raw-node'
import { leaderOf, termOf } from '../trace/view.ts'
import { actionTaken, sent, type Lesson, scenario, step, submit, traced } from './lesson.ts'

export const election: Lesson = {
  name: 'election',
  title: 'How a leader is elected',
  intro: 'Five nodes start without a leader. The first one to time out requests votes.',
  section: '§5.2',
  recording: scenario(7, {}, [[2.6, { kind: 'crash', node: 'leader' }]]),
  steps: [
    step(
      'All nodes start as followers',
      'The outer ring of each node is its election timer. Timeouts are random, so usually only one node starts an election.',
      (record) => record.type === 'started' && record.node === 5,
      200,
    ),
    step(
      'A timer expires',
      'This node has received nothing from a leader. It increments its term, votes for itself and requests votes from its peers (orange triangles).',
      traced('electionStarted'),
      22,
    ),
    step(
      'A follower votes',
      'A node votes once per term, for the first candidate whose log is at least as up to date as its own. It persists the vote before responding, so the vote survives a crash.',
      traced('voteGranted'),
      14,
    ),
    step(
      'The candidate wins',
      'Three of five votes are a majority. Any two majorities overlap, and a node votes only once per term, so this term cannot have a second leader.',
      traced('leaderElected'),
      6,
    ),
    step(
      'Heartbeats',
      'The leader sends heartbeats. Each one resets the election timer of the follower that receives it.',
      sent('MsgHeartbeat'),
      20,
    ),
    step(
      'The leader crashes',
      'The heartbeats stop. The followers can detect the crash only by timing out.',
      (record) => record.type === 'stopped',
      40,
    ),
    step(
      'A new leader is elected',
      'Another node has timed out and won a higher term. If the old leader restarts, it will adopt that term as a follower.',
      traced('leaderElected'),
      6,
    ),
  ],
  checkFinalState: (view) => termOf(view) >= 2 && leaderOf(view) !== null,
}

export const partition: Lesson = {
  name: 'partition',
  title: 'A network partition',
  intro:
    'The leader and one follower are separated from the other three nodes. Only the majority can commit.',
  section: '§5.2, §5.3, thesis §6.2',
  recording: scenario(7, {}, [
    [2, { kind: 'partition', groups: [[4, 5]] }],
    [2.1, submit('old=1', 4)],
    [4.4, submit('new=2')],
    [5, { kind: 'heal' }],
  ]),
  steps: [
    step(
      'The network splits',
      'The leader, n4, can reach only n5. Messages that cross the partition are lost.',
      actionTaken('partition'),
      40,
    ),
    step(
      'The minority cannot commit',
      'n4 still accepts commands, but the entry reaches only two of five nodes. It stays uncommitted (pale), and the client keeps waiting.',
      actionTaken('submit'),
      120,
    ),
    step(
      'The majority elects a leader',
      'Three of five nodes are enough to elect a leader in a higher term.',
      traced('leaderElected'),
      6,
    ),
    step(
      'The old leader steps down',
      'A leader that gets no response from a majority for an election timeout steps down, so that its clients try another node.',
      traced('steppedDown'),
      6,
    ),
    step(
      'The majority commits',
      'The new leader commits a command. The two sides now have different entries at index 3, and the minority’s entry will never commit.',
      (record) => record.type === 'responded' && record.response.status === 'done',
      6,
    ),
    step(
      'The network heals',
      'Failed elections have raised the minority’s term, which now forces a new election. Only a node with all committed entries can win it.',
      actionTaken('heal'),
      30,
    ),
    step(
      'The uncommitted entry is overwritten',
      'The follower discards its conflicting entry and appends the leader’s entries. The discarded write was never acknowledged to the client.',
      (record) =>
        record.type === 'traced' &&
        record.event.type === 'entriesAppended' &&
        record.event.truncatedFrom !== null,
      10,
    ),
  ],
  checkFinalState: (view) => view.links.length === 0 && termOf(view) >= 2,
}

export const preVote: Lesson = {
  name: 'pre-vote',
  title: 'Pre-vote prevents disruption',
  intro:
    'An isolated node would keep raising its term and then depose a healthy leader when it reconnects. With pre-vote, it first checks whether it could win.',
  section: 'thesis §9.6',
  recording: scenario(12, { voters: 3, raft: { ...faultFreeConfig(12).raft, preVote: true } }, [
    [2, { kind: 'partition', groups: [[1]] }],
    [5, { kind: 'heal' }],
  ]),
  steps: [
    step(
      'A node requests pre-votes',
      'Before starting an election, the node asks its peers whether they would vote for it. Granting a pre-vote changes neither term nor vote.',
      traced('electionStarted'),
      20,
    ),
    step(
      'A leader is elected',
      'A majority granted the pre-vote, so the node started a real election and won.',
      traced('leaderElected'),
      6,
    ),
    step(
      'n1 is isolated',
      'n1 receives no heartbeats, so it will time out repeatedly.',
      actionTaken('partition'),
      30,
    ),
    step(
      'The pre-vote fails',
      'Without a majority of pre-votes, n1 starts no election and keeps its term. Without pre-vote, every attempt would raise the term.',
      traced('electionStarted', 1),
      20,
    ),
    step(
      'n1 reconnects',
      'n1 has the same term as its peers and becomes a follower again. The leader is not disrupted.',
      actionTaken('heal'),
      300,
    ),
  ],
  checkFinalState: (view) =>
    termOf(view) === 1 && leaderOf(view) !== null && view.nodes.every(({ status }) => status?.term === 1),
}
