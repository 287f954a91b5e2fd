import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import {
  allOf,
  ballot,
  check,
  count,
  down,
  each,
  happened,
  highlight,
  inFlight,
  role,
  safe,
  subjectsOf,
  votes,
} from './checks.ts'
import { crash, restart, sent, traced } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3, 4, 5]
const others = [1, 2, 3, 5]

export const election: Lesson = {
  name: 'election',
  title: 'Leader election',
  summary: 'Five nodes elect a leader, and replace it when it crashes.',
  section: '§5.2',
  config: faultFreeConfig(7),
  property: 'ElectionSafety',
  steps: [
    {
      cues: [350],
      reveals: ['roles'],
      caption: [
        ['A new cluster has no leader. All five nodes start as followers.', role(all, 'follower', 0)],
      ],
    },
    {
      reveals: ['timers'],
      caption: [
        [
          'The outer ring is a node’s *election timer*. Each timer runs for a random time.',
          check(
            ({ view }) => new Set(view.nodes.map(({ status }) => status?.randomizedElectionTimeout)).size > 1,
            true,
            subjectsOf('timer', all),
          ),
        ],
      ],
    },
    {
      cues: [traced('electionStarted'), 1],
      reveals: ['terms'],
      caption: [
        [
          'The timer of n4 expires first, so n4 becomes a *candidate*.',
          role(4, 'candidate', 1),
          count(traced('electionStarted'), 1),
        ],
        'Each election starts a new, numbered *term*.',
      ],
    },
    {
      cues: [20],
      reveals: ['votes'],
      caption: [
        ['The candidate votes for itself,', ballot(4, '1 vote'), votes(4, 1, 4)],
        ['and asks every other node for its vote.', inFlight('MsgVote', 4, others)],
      ],
    },
    {
      cues: [sent('MsgVoteResp', 3), 8],
      caption: [
        'A node has one vote per term.',
        [
          'The followers have not used theirs, so they all vote for n4.',
          allOf([ballot(others, 'voted for n4'), ...[3, 5].map((id) => inFlight('MsgVoteResp', id, 4))]),
          role(4, 'candidate', 1),
        ],
      ],
    },
    {
      cues: [traced('leaderElected')],
      caption: [
        [
          'Three votes have arrived, counting its own. That is a majority of five, so n4 becomes the leader.',
          ballot(4, '3 votes'),
          role(4, 'leader', 1),
        ],
      ],
    },
    {
      reveals: ['safety'],
      caption: [
        [
          'Any two majorities share a node, and that node votes only once. So a term never has two leaders.',
          safe,
        ],
      ],
    },
    {
      cues: [200, sent('MsgHeartbeat'), 15],
      reveals: ['heartbeats'],
      caption: [
        [
          'The leader sends regular *heartbeats*. Each one restarts the follower’s timer, which prevents a new election.',
          inFlight('MsgHeartbeat', 4, others),
        ],
      ],
    },
    {
      cues: [100, crash(4), 350],
      caption: [
        ['n4 crashes, and the heartbeats stop.', down(4), inFlight('MsgHeartbeat', 4, [])],
        [
          'Nobody tells the followers, but their timers run down.',
          highlight(
            subjectsOf('timer', others),
            each(others, ({ status }) => status?.leader, 4),
          ),
        ],
      ],
    },
    {
      cues: [traced('leaderElected')],
      caption: [
        [
          'The timer of n5 expires first, and n5 wins term 2.',
          role(5, 'leader', 2),
          happened(traced('electionStarted', 5)),
          count(traced('electionStarted'), 1),
        ],
      ],
    },
    {
      cues: [100, restart(4), 400],
      caption: [
        ['n4 restarts and hears of term 2.', role(4, 'follower', 2)],
        'A node that sees a higher term adopts it and follows.',
      ],
    },
  ],
}
