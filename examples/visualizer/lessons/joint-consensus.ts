import type { ConfChangeSingle, ConfChangeTransition } from 'quorate'
import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import { client, commitIndex, holds, knownToStore, members, reaches, role } from './checks.ts'
import { type Cue, heal, recorded, separate, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const change = (transition: ConfChangeTransition, ...changes: ConfChangeSingle[]): Cue => ({
  kind: 'change',
  changes,
  transition,
})

export const jointConsensus: Lesson = {
  name: 'joint-consensus',
  title: 'Changing the members',
  summary: 'Joint consensus adds and removes nodes without ever allowing two separate majorities.',
  section: '§6, thesis §4.3',
  config: { ...faultFreeConfig(6), voters: 3 },
  steps: [
    {
      title: 'New nodes join as learners',
      cues: [
        1800,
        change('auto', { type: 'AddLearnerNode', nodeId: 4 }),
        500,
        change('auto', { type: 'AddLearnerNode', nodeId: 5 }),
        500,
      ],
      caption: [
        'The *configuration* lists the members of the cluster. Only its *voters* count toward a majority.',
        [
          'n4 and n5 have joined as *learners* (dotted rings), which receive the log but do not count.',
          members([1, 2, 3], [4, 5]),
        ],
        ['They have already caught up.', commitIndex([1, 2, 3, 4, 5], 4)],
      ],
    },
    {
      title: 'A direct switch would be unsafe',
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
        ['The entry at index 5 makes n4 and n5 voters and removes n1.', holds(2, 5, 1, '+n4 +n5 −n1')],
        [
          'Nodes learn of it at different times. If each switched directly, n1 and n3 could elect a leader as a majority of the old voters, while n2, n4 and n5 elected another as a majority of the new.',
          members([1, 2, 3], [4, 5]),
        ],
      ],
    },
    {
      title: 'The joint configuration',
      cues: [200],
      caption: [
        'Instead, the entry starts *joint consensus*: every election and commit needs two majorities.',
        [
          'One must come from the old voters, n1 to n3 (dashed outline), and one from the new voters, n2 to n5 (solid outline).',
          members([2, 3, 4, 5], [], [1, 2, 3]),
        ],
        'In quorate, a node switches when it applies the entry; in the paper, when it appends it.',
      ],
    },
    {
      title: 'One majority is not enough',
      cues: [separate(1, 3), write(1), 150],
      showsProgress: true,
      caption: [
        ['A partition cuts off n1 and n3.', reaches(2, [2, 4, 5])],
        [
          'x=1 is stored on three of the four new voters, but on only one of the three old voters.',
          knownToStore(2, 6, [2, 4, 5]),
          holds([2, 4, 5], 6, 1, 'x=1'),
        ],
        ['The leader cannot commit it.', role(2, 'leader', 1), commitIndex(2, 5)],
      ],
    },
    {
      title: 'Both majorities agree',
      cues: [heal, recorded('responded'), 2],
      showsProgress: true,
      caption: [
        [
          'The network is repaired, and n1 has acknowledged x=1. With n2, that makes two of the three old voters.',
          knownToStore(2, 6, [1, 2, 4, 5]),
          reaches(2, [1, 2, 3, 4, 5]),
        ],
        ['Both majorities store the entry, so it is committed.', commitIndex(2, 6), client('set x=1', 'OK')],
      ],
    },
    {
      title: 'The new configuration',
      cues: [100, change('auto'), 200],
      caption: [
        ['A second entry, at index 7, ends joint consensus.', holds([1, 2, 3, 4, 5], 7, 1, 'leave joint')],
        ['Only the new voters count now, and n1 is no longer a member.', members([2, 3, 4, 5])],
      ],
    },
  ],
}
