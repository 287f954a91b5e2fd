import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import { carries, commitIndex, count, down, each, happened, holds, inFlight, role, votes } from './checks.ts'
import { crash, received, restart, sent, traced } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3, 4, 5]

export const election: Lesson = {
  name: 'election',
  title: 'How a leader is elected',
  summary: 'Five nodes start without a leader, elect one, and replace it when it crashes.',
  section: '§5.2',
  config: faultFreeConfig(7),
  steps: [
    {
      title: 'All nodes start as followers',
      cues: [200],
      caption: [
        ['A new cluster has no leader.', role(all, 'follower', 0)],
        [
          'Each log starts with one committed record, at index 1 (gray), which lists the nodes.',
          commitIndex(all, 1),
          each(all, ({ log }) => log.last, 1),
          each(all, ({ status }) => status?.confIndex, 1),
        ],
        'The outer ring of a node is its *election timer*. Each timer runs for a random time, so one usually expires well before the others.',
      ],
    },
    {
      title: 'A timer expires',
      cues: [traced('electionStarted'), 21],
      caption: [
        [
          'The timer of n4 has expired first, so n4 becomes a *candidate*: a node that asks to be elected.',
          count(traced('electionStarted'), 1),
          role(4, 'candidate', 1),
        ],
        [
          'It starts term 1, votes for itself and sends a vote request (triangle) to every other node.',
          votes(4, 1, 4),
          inFlight('MsgVote', 4, [1, 2, 3, 5]),
        ],
      ],
    },
    {
      title: 'The followers vote',
      cues: [sent('MsgVoteResp', 3), 8],
      caption: [
        'A node has one vote per term. It gives it to the first candidate that asks, unless the candidate’s log is behind its own.',
        [
          'All four followers have voted for n4, and the first responses (hollow) are on the way.',
          votes(4, 1, all),
          role(4, 'candidate', 1),
          ...[3, 5].map((id) => inFlight('MsgVoteResp', id, 4, ({ reject }) => !reject)),
        ],
        'A vote is saved to disk before it is sent, so a restart cannot erase it.',
      ],
    },
    {
      title: 'The candidate wins',
      cues: [traced('leaderElected')],
      caption: [
        [
          'n4 has received two votes. With its own, that is three of five, so it becomes the leader.',
          role(4, 'leader', 1),
          count(received('MsgVoteResp', 4), 2),
        ],
        'Any two majorities share a node, and that node votes only once per term. A term therefore cannot have two leaders.',
      ],
    },
    {
      title: 'The leader adds a no-op',
      cues: [15],
      caption: [
        [
          'A new leader first adds a *no-op*, an entry without a command, and replicates it. Here it is at index 2.',
          holds(4, 2, 1, 'no-op'),
          inFlight('MsgApp', 4, [1, 2, 3, 5], carries(2)),
        ],
        'Committing it also commits any older entries in the leader’s log. The lesson on figure 8 explains why this is needed.',
      ],
    },
    {
      title: 'Heartbeats prevent new elections',
      cues: [200, sent('MsgHeartbeat'), 15],
      caption: [
        [
          'At regular intervals, the leader sends every follower a *heartbeat* (small dot), a message that shows that it is still running.',
          inFlight('MsgHeartbeat', 4, [1, 2, 3, 5]),
        ],
        'Each heartbeat restarts the follower’s election timer, so the timer does not expire.',
      ],
    },
    {
      title: 'The leader crashes',
      cues: [100, crash(4), 350],
      caption: [
        ['n4 has crashed, and the heartbeats have stopped.', down(4), inFlight('MsgHeartbeat', 4, [])],
        [
          'The followers are not told. They still regard n4 as the leader while their timers run down.',
          each([1, 2, 3, 5], ({ status }) => status?.leader, 4),
        ],
      ],
    },
    {
      title: 'A new leader is elected',
      cues: [traced('leaderElected'), 15],
      caption: [
        [
          'The timer of n5 expired first, and n5 has won term 2.',
          happened(traced('electionStarted', 5)),
          count(traced('electionStarted'), 1),
          role(5, 'leader', 2),
        ],
      ],
    },
    {
      title: 'The old leader returns',
      cues: [100, restart(4), 400],
      caption: [
        'A node that learns of a higher term adopts it and becomes a follower.',
        [
          'n4 has restarted, learned of term 2 from n5, and received the entry that it missed.',
          role(4, 'follower', 2),
          each(4, ({ status }) => status?.leader, 5),
          holds(all, 3, 2, 'no-op'),
        ],
      ],
    },
  ],
}
