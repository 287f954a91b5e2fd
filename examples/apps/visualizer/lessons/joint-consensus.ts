import type { ConfChangeSingle, ConfChangeTransition } from 'quorate-raft'
import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import { commitIndex, highlight, holds, knownToStore, members, subjectsOf } from './checks.ts'
import { type Cue, heal, recorded, separate, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const change = (transition: ConfChangeTransition, ...changes: ConfChangeSingle[]): Cue => ({
  kind: 'change',
  changes,
  transition,
})

export const jointConsensus: Lesson = {
  name: 'joint-consensus',
  title: 'Membership changes',
  summary: 'Add and remove nodes without ever allowing two separate majorities.',
  section: '§6, thesis §4.3',
  config: { ...faultFreeConfig(6), voters: 3 },
  steps: [
    {
      cues: [1800],
      reveals: ['roles', 'terms', 'logs', 'indexes'],
      caption: [
        [
          'The *configuration* lists the cluster’s *voters*, the nodes that count toward a majority. Here there are three.',
          members([1, 2, 3]),
        ],
      ],
    },
    {
      cues: [
        change('auto', { type: 'AddLearnerNode', nodeId: 4 }),
        500,
        change('auto', { type: 'AddLearnerNode', nodeId: 5 }),
        500,
      ],
      caption: [
        [
          'n4 and n5 join as *learners*, which receive the log but do not count. They have caught up.',
          highlight(subjectsOf('node', [4, 5]), members([1, 2, 3], [4, 5])),
          commitIndex([4, 5], 4),
        ],
      ],
    },
    {
      cues: [
        change(
          'explicit',
          { type: 'AddNode', nodeId: 4 },
          { type: 'AddNode', nodeId: 5 },
          { type: 'RemoveNode', nodeId: 1 },
        ),
        15,
      ],
      caption: [
        ['The next entry makes them voters and removes n1.', holds(2, 5, 1, '+n4 +n5 −n1')],
        'But the nodes will learn of it at different times.',
      ],
    },
    {
      cues: [1],
      caption: [
        [
          'If each switched directly, n1 and n3 could elect one leader as old voters, and the other three a second one.',
          highlight(subjectsOf('node', [1, 3]), members([1, 2, 3], [4, 5])),
        ],
      ],
    },
    {
      cues: [199],
      caption: [
        [
          'So the entry starts *joint consensus*: every decision needs a majority of the old voters and a majority of the new.',
          holds([1, 2, 3, 4, 5], 5, 1, '+n4 +n5 −n1'),
          members([2, 3, 4, 5], [], [1, 2, 3]),
        ],
      ],
    },
    {
      cues: [separate(1, 3), write(1), 175],
      caption: [
        [
          'In this partition, x=1 reaches three of the four new voters, but only one old voter. It is not committed.',
          holds([2, 4, 5], 6, 1, 'x=1'),
          knownToStore(2, 6, [2, 4, 5]),
          commitIndex(2, 5),
        ],
      ],
    },
    {
      cues: [heal, recorded('responded'), 2],
      caption: [
        [
          'The network is repaired, and a second old voter stores x=1. With both majorities, the entry is committed.',
          commitIndex(2, 6),
          knownToStore(2, 6, [1, 2, 4, 5]),
        ],
      ],
    },
    {
      cues: [100, change('auto'), 200],
      caption: [
        [
          'A second entry ends joint consensus. Only the new voters count now, and n1 can be shut down.',
          holds([1, 2, 3, 4, 5], 7, 1, 'leave joint'),
          members([2, 3, 4, 5]),
        ],
      ],
    },
  ],
}
