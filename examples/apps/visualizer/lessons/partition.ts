import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import { client, commitIndex, each, happened, holds, reaches, role, safe, value, votes } from './checks.ts'
import { heal, recorded, separate, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3, 4, 5]

export const partition: Lesson = {
  name: 'partition',
  title: 'Network partitions',
  summary: 'The network splits in two. Only the side with a majority can commit.',
  section: '§5.2, §5.3, thesis §6.2',
  config: faultFreeConfig(7),
  property: 'ElectionSafety',
  steps: [
    {
      cues: [2000, separate(4, 5), 40],
      reveals: ['values', 'roles', 'terms', 'timers', 'votes'],
      caption: [
        'A *partition* splits the network, and messages between the sides are lost.',
        ['The leader, n4, can reach only n5.', reaches(4, [4, 5]), role(4, 'leader', 1)],
      ],
    },
    {
      cues: [35, write(1, 4), 145],
      reveals: ['client', 'logs', 'indexes'],
      caption: [
        [
          'n4 accepts x=1, but two of five nodes cannot commit it.',
          holds([4, 5], 3, 1, 'x=1'),
          commitIndex(all, 2),
        ],
        ['The client keeps waiting.', client('set x=1', 'waiting')],
      ],
    },
    {
      cues: [traced('leaderElected')],
      caption: [
        [
          'The other side hears no heartbeats. It has a majority, so it elects n2 for term 2.',
          role(2, 'leader', 2),
          votes(2, 2, [1, 2, 3]),
        ],
      ],
    },
    {
      reveals: ['safety'],
      caption: [
        ['n4 does not know, and still leads term 1.', role(4, 'leader', 1)],
        ['That is safe: the terms differ, and an old leader cannot commit.', safe, commitIndex(4, 2)],
      ],
    },
    {
      cues: [traced('steppedDown'), 6],
      caption: [
        [
          'n4 has not heard from a majority for some time, so it *steps down* and stops accepting commands.',
          role(4, 'follower', 1),
          happened(traced('steppedDown', 4)),
        ],
      ],
    },
    {
      cues: [1225, write(2), 175],
      caption: [
        ['The majority has committed x=2.', holds([1, 2, 3], 4, 2, 'x=2'), value([1, 2, 3], 2)],
        [
          'It has a different entry at index 3, so x=1 will never be committed.',
          holds([4, 5], 3, 1, 'x=1'),
          holds([1, 2, 3], 3, 2, 'no-op'),
        ],
      ],
    },
    {
      cues: [heal, traced('roleChanged', 2), 6],
      caption: [
        [
          'The network is repaired. Failed elections on the small side have raised the term to 3, which makes n2 step down.',
          role(2, 'follower', 3),
          reaches(2, all),
          each([4, 5], ({ status }) => status?.term, 3),
        ],
      ],
    },
    {
      cues: [recorded('responded'), 30],
      caption: [
        [
          'n2 wins again, and its entries replace x=1.',
          holds(all, 3, 2, 'no-op'),
          role(2, 'leader', 4),
          value(all, 2),
        ],
        ['The client finally learns that the command failed.', client('set x=1', 'failed')],
      ],
    },
  ],
}
