import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import { allOf, ballot, count, down, inFlight, refusals, role, violated } from './checks.ts'
import { crash, recorded, traced } from './cues.ts'
import type { Lesson } from './lesson.ts'

export const splitVote: Lesson = {
  name: 'split-vote',
  title: 'Split votes',
  summary: 'Two candidates tie. Then switch off the rule of one vote per term.',
  section: '§5.2',
  // With this seed, two timers expire within 3 ms.
  config: faultFreeConfig(176),
  property: 'ElectionSafety',
  steps: [
    {
      cues: [crash(5), 800],
      reveals: ['roles', 'terms', 'timers', 'votes', 'safety'],
      caption: [
        ['n5 is down, and there is no leader yet.', down(5), role([1, 2, 3, 4], 'follower', 0)],
        'A candidate still needs three votes: a majority of all five.',
      ],
    },
    {
      label: 'two candidates',
      cues: [traced('electionStarted', 3), 22],
      caption: [
        [
          'By chance, two timers expire almost together. Both n1 and n3 become candidates in term 1.',
          role([1, 3], 'candidate', 1),
        ],
      ],
    },
    {
      cues: [traced('voteGranted', 2), 12],
      caption: [
        'Each follower votes for the candidate that asks first:',
        ['n2 for n1,', ballot(2, 'voted for n1')],
        ['and n4 for n3.', ballot(4, 'voted for n3')],
      ],
    },
    {
      cues: [80],
      caption: [
        [
          'Each candidate has two votes, and every other request was refused. This is a *split vote*: term 1 has no leader.',
          ballot([1, 3], '2 votes'),
          role([1, 3], 'candidate', 1),
          refusals(1, 1, [3, 4], 'already-voted'),
          refusals(3, 1, [1, 2], 'already-voted'),
        ],
      ],
    },
    {
      cues: [traced('electionStarted'), 22],
      caption: [
        'The timers have restarted with new random times, so another tie is unlikely.',
        ['n1 alone starts term 2.', role(1, 'candidate', 2), count(traced('electionStarted'), 1)],
      ],
    },
    {
      cues: [traced('leaderElected')],
      caption: [
        ['n1 wins.', role(1, 'leader', 2)],
        'Could we avoid the delay by letting nodes vote twice? Switch off the rule to find out.',
      ],
    },
    {
      rewindTo: 'two candidates',
      disables: 'one-vote',
      caption: [
        [
          'We are back in term 1 with the same two candidates, but now a follower may vote again.',
          role([1, 3], 'candidate', 1),
        ],
      ],
    },
    {
      cues: [traced('voteGranted', 2), traced('voteGranted', 2), 16],
      caption: [
        [
          'n2 and n4 say yes to both candidates.',
          allOf([2, 4].map((from) => inFlight('MsgVoteResp', from, [1, 3], ({ reject }) => !reject))),
        ],
      ],
    },
    {
      cues: [recorded('failed')],
      caption: [
        [
          'Both candidates collect three votes, so term 1 has two leaders.',
          role([1, 3], 'leader', 1),
          ballot([1, 3], '3 votes'),
        ],
        ['They could commit different commands.', violated('ElectionSafety')],
      ],
    },
  ],
}
