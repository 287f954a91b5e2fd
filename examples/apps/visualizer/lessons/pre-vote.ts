import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import { count, happened, inFlight, reaches, role } from './checks.ts'
import { heal, lost, received, separate, traced } from './cues.ts'
import type { Lesson } from './lesson.ts'

const base = faultFreeConfig(12)

export const preVote: Lesson = {
  name: 'pre-vote',
  title: 'Pre-vote',
  summary: 'A node that was cut off returns without forcing a new election.',
  section: 'thesis §9.6',
  config: { ...base, voters: 3, raft: { ...base.raft, preVote: true } },
  steps: [
    {
      cues: [traced('electionStarted'), 18],
      reveals: ['roles', 'terms', 'timers', 'votes', 'heartbeats'],
      caption: [
        'A *pre-vote* is a trial election that changes no term.',
        [
          'n3 first asks whether the others would vote for it.',
          inFlight('MsgPreVote', 3, [1, 2]),
          role(3, 'pre-candidate', 0),
        ],
      ],
    },
    {
      cues: [traced('leaderElected')],
      caption: [
        [
          'A majority said yes, so n3 started a real election and has won term 1.',
          role(3, 'leader', 1),
          happened(received('MsgPreVoteResp', 3)),
        ],
      ],
    },
    {
      cues: [510, separate(1), 300],
      caption: [
        [
          'A partition cuts off n1. No heartbeats reach it, so its timer runs down.',
          reaches(1, 1),
          role(1, 'follower', 1),
          happened(lost('MsgHeartbeat', 3)),
        ],
      ],
    },
    {
      cues: [traced('electionStarted', 1), traced('electionStarted', 1), traced('electionStarted', 1), 20],
      caption: [
        [
          'Three pre-votes go unanswered, so n1 stays in term 1. Three real elections would have taken it to term 4.',
          role(1, 'pre-candidate', 1),
          count(traced('electionStarted', 1), 3),
          count(received('MsgPreVoteResp', 1), 0),
        ],
      ],
    },
    {
      cues: [heal, 300],
      caption: [
        [
          'The network is repaired. n1 brings no higher term, so n3 remains the leader.',
          role(3, 'leader', 1),
          role(1, 'follower', 1),
          reaches(1, [1, 2, 3]),
        ],
      ],
    },
  ],
}
