import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import {
  ballot,
  client,
  commitIndex,
  down,
  holds,
  inFlight,
  logEnds,
  refusals,
  role,
  violated,
} from './checks.ts'
import { campaign, crash, recorded, restart, sent, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const base = faultFreeConfig(5)

export const electionRestriction: Lesson = {
  name: 'election-restriction',
  title: 'Who may become leader',
  summary: 'A node that lacks a committed entry cannot win. Then switch off that check.',
  section: '§5.4.1',
  // Elections happen only on cue.
  config: { ...base, voters: 3, raft: { ...base.raft, electionTick: 200, checkQuorum: false } },
  property: 'LeaderCompleteness',
  steps: [
    {
      cues: [campaign(1), 400, crash(3), write(1), 400],
      reveals: ['values', 'roles', 'terms', 'votes', 'client', 'logs', 'indexes', 'safety'],
      caption: [
        [
          'While n3 is down, the others commit x=1.',
          holds([1, 2], 3, 1, 'x=1'),
          commitIndex([1, 2], 3),
          down(3),
        ],
        ['The client is told that it succeeded.', client('set x=1', 'OK')],
      ],
    },
    {
      label: 'stale candidate',
      cues: [crash(1), 100, restart(3), 20, campaign(3), sent('MsgVote'), 14],
      caption: [
        [
          'The leader crashes. n3 returns without x=1 and becomes a candidate.',
          logEnds(3, 2, 1),
          down(1),
          role(3, 'candidate', 2),
        ],
        [
          'Its request says where its log ends.',
          inFlight('MsgVote', 3, [1, 2], ({ lastLogIndex }) => lastLogIndex === 2),
        ],
      ],
    },
    {
      cues: [sent('MsgVoteResp'), 14],
      caption: [
        [
          'n2 refuses,',
          inFlight('MsgVoteResp', 2, 3, ({ reject }) => reject),
          refusals(3, 2, 2, 'stale-log'),
        ],
        [
          'because its log is more *up to date*. Logs are compared by their last term, and then by their length.',
          logEnds(2, 3, 1),
        ],
      ],
    },
    {
      cues: [50, campaign(2), traced('leaderElected'), 300],
      caption: [
        ['Only n2 can win, so x=1 survives.', holds([1, 2, 3], 3, 1, 'x=1'), role(2, 'leader', 3)],
        'What if nodes did not compare logs? Switch off the rule to find out.',
      ],
    },
    {
      rewindTo: 'stale candidate',
      disables: 'up-to-date',
      cues: [sent('MsgVoteResp'), 14],
      caption: [
        [
          'We are back in term 2. This time n2 votes for n3 without looking at its log.',
          ballot(2, 'voted for n3'),
        ],
      ],
    },
    {
      cues: [recorded('failed')],
      caption: [
        ['n3 leads without the committed entry x=1.', holds([1, 2], 3, 1, 'x=1'), role(3, 'leader', 2)],
        [
          'It would now overwrite a write that the client saw succeed.',
          violated('LeaderCompleteness'),
          client('set x=1', 'OK'),
        ],
      ],
    },
  ],
}
