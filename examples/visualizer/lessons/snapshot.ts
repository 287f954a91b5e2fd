import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import { commitIndex, down, each, holds, inFlight, logEnds, role, value } from './checks.ts'
import { crash, type Cue, recorded, restart, sent, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3]
const writes = (...values: number[]): Cue[] => values.flatMap((x) => [write(x), 150])

export const snapshot: Lesson = {
  name: 'snapshot',
  title: 'Catching up from a snapshot',
  summary: 'Nodes discard old entries, and a node that is far behind receives the state instead.',
  section: '§7',
  config: { ...faultFreeConfig(9), voters: 3, snapshotEvery: 4, trailingEntries: 1 },
  steps: [
    {
      title: 'A follower misses commands',
      cues: [1600, crash(3), ...writes(1, 2)],
      caption: [
        ['n3 has crashed, with a log that ends at index 2.', down(3), logEnds(3, 2, 1)],
        ['The other two nodes are a majority and keep committing commands.', commitIndex([1, 2], 4)],
        'Their logs cannot grow forever.',
      ],
    },
    {
      title: 'The nodes take snapshots',
      cues: writes(3),
      caption: [
        'A *snapshot* is a saved copy of the state machine. It makes the entries up to its index unnecessary.',
        ['n1 and n2 have each taken one at index 5.', each([1, 2], (node) => node.snapshot, 5)],
        [
          'They have discarded the entries up to index 4 (gray block), and keep the last one for slow followers.',
          each([1, 2], ({ log }) => [log.base, log.last], [4, 5]),
        ],
      ],
    },
    {
      title: 'The follower restarts',
      cues: [100, restart(3), 5],
      caption: [
        [
          'n3 is running again and needs the entries from index 3 onward.',
          role(3, 'follower', 1),
          logEnds(3, 2, 1),
        ],
        [
          'The leader, n2, no longer has indexes 3 and 4.',
          role(2, 'leader', 1),
          each(2, ({ log }) => log.base, 4),
        ],
      ],
    },
    {
      title: 'The leader sends its snapshot',
      cues: [sent('MsgSnap'), 15],
      caption: [
        [
          'n2 sends its snapshot (square) instead. It contains the result of all entries up to index 5.',
          inFlight('MsgSnap', 2, 3, (message) => message.snapshot.index === 5),
        ],
      ],
    },
    {
      title: 'The follower installs the snapshot',
      cues: [recorded('restored'), 5],
      caption: [
        [
          'n3 has replaced its state machine and its log with the snapshot.',
          each(3, ({ log, applied }) => [log.base, log.last, applied], [5, 5, 5]),
        ],
        ['It has x=3 without having applied the commands one by one.', value(3, 3)],
      ],
    },
    {
      title: 'Replication resumes',
      cues: [100, ...writes(4), 50],
      caption: [
        [
          'The next command, x=4, reaches n3 as an ordinary entry, and all three nodes apply it.',
          holds(all, 6, 1, 'x=4'),
          value(all, 4),
        ],
      ],
    },
  ],
}
