import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import { commitIndex, down, each, highlight, holds, inFlight, logEnds, subjectsOf, value } from './checks.ts'
import { crash, type Cue, recorded, restart, sent, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const writes = (...values: number[]): Cue[] => values.flatMap((x) => [write(x), 150])

export const snapshot: Lesson = {
  name: 'snapshot',
  title: 'Snapshots',
  summary: 'Nodes discard old entries, and a node that is far behind receives the state instead.',
  section: '§7',
  // Without trailing entries, the bar of a snapshot in the logs ends at the snapshot's index.
  config: { ...faultFreeConfig(9), voters: 3, snapshotEvery: 4, trailingEntries: 0 },
  steps: [
    {
      cues: [1600, crash(3), ...writes(1, 2), 50],
      reveals: ['values', 'roles', 'terms', 'logs', 'indexes'],
      caption: [
        ['n3 is down, and the other two keep committing commands.', commitIndex([1, 2], 4), down(3)],
        'Their logs cannot grow forever.',
      ],
    },
    {
      cues: [...writes(3), 50],
      caption: [
        [
          'So each saves a *snapshot* of its state machine, and discards the old entries that produced it.',
          highlight(
            subjectsOf('entry', [1, 2], 5),
            each([1, 2], (node) => [node.snapshot, node.log.base], [5, 5]),
          ),
        ],
      ],
    },
    {
      cues: [100, restart(3), 5],
      caption: [
        [
          'n3 restarts and needs the entries after index 2, but the leader has discarded them.',
          logEnds(3, 2, 1),
          down([]),
          each(2, ({ log }) => log.base, 5),
        ],
      ],
    },
    {
      cues: [sent('MsgSnap'), 15],
      caption: [
        [
          'The leader sends its snapshot instead. It contains the result of all entries up to index 5.',
          inFlight('MsgSnap', 2, 3, (message) => message.snapshot.index === 5),
        ],
      ],
    },
    {
      cues: [recorded('restored'), 5],
      caption: [
        [
          'n3 installs the snapshot. It has x=3 without applying the commands one by one.',
          value(3, 3),
          each(3, ({ log }) => [log.base, log.last], [5, 5]),
        ],
      ],
    },
    {
      cues: [100, ...writes(4), 80],
      caption: [
        [
          'Replication resumes: the next command, x=4, reaches n3 as an ordinary entry.',
          holds([1, 2, 3], 6, 1, 'x=4'),
          value([1, 2, 3], 4),
        ],
      ],
    },
  ],
}
