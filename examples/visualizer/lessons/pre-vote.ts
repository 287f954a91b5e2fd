import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import { count, happened, inFlight, reaches, role } from './checks.ts'
import { heal, lost, received, separate, traced } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3]
const base = faultFreeConfig(12)

export const preVote: Lesson = {
  name: 'pre-vote',
  title: 'Pre-vote prevents disruption',
  summary: 'A node that was cut off returns without forcing a new election.',
  section: 'thesis §9.6',
  config: { ...base, voters: 3, raft: { ...base.raft, preVote: true } },
  steps: [
    {
      title: 'A node asks before it starts an election',
      cues: [traced('electionStarted'), 18],
      caption: [
        'A *pre-vote* is a trial election that changes no node’s term or vote.',
        [
          'The timer of n3 has expired. As a *pre-candidate*, it asks the others whether they would vote for it.',
          inFlight('MsgPreVote', 3, [1, 2]),
        ],
        ['Its term is still 0.', role(3, 'pre-candidate', 0)],
      ],
    },
    {
      title: 'The real election follows',
      cues: [traced('leaderElected'), 10],
      caption: [
        [
          'A majority said yes, so n3 started a real election and has won term 1.',
          happened(received('MsgPreVoteResp', 3)),
          role(3, 'leader', 1),
        ],
      ],
    },
    {
      title: 'A follower is cut off',
      cues: [500, separate(1), 300],
      caption: [
        [
          'A partition separates n1 from the others. The leader’s heartbeats no longer reach it, so its timer runs down.',
          reaches(1, 1),
          role(1, 'follower', 1),
          happened(lost('MsgHeartbeat', 3)),
        ],
      ],
    },
    {
      title: 'Its pre-votes fail',
      cues: [traced('electionStarted', 1), traced('electionStarted', 1), traced('electionStarted', 1), 20],
      caption: [
        [
          'The timer of n1 has expired three times, and no node has answered its requests.',
          count(traced('electionStarted', 1), 3),
          count(received('MsgPreVoteResp', 1), 0),
        ],
        [
          'It has started no real election, so it is still in term 1. Without pre-vote, it would be in term 4.',
          role(1, 'pre-candidate', 1),
        ],
      ],
    },
    {
      title: 'It returns without disruption',
      cues: [heal, 300],
      caption: [
        ['The network is repaired, and n1 is a follower again.', reaches(1, all), role(1, 'follower', 1)],
        ['It brought no higher term, so n3 is still the leader of term 1.', role(3, 'leader', 1)],
      ],
    },
  ],
}
