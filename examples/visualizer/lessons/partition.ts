import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import { client, commitIndex, count, each, happened, holds, reaches, role, value, votes } from './checks.ts'
import { heal, recorded, separate, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3, 4, 5]

export const partition: Lesson = {
  name: 'partition',
  title: 'A network partition',
  summary: 'The network splits in two. Only the side with a majority can commit.',
  section: '§5.2, §5.3, thesis §6.2',
  config: faultFreeConfig(7),
  steps: [
    {
      title: 'The network splits',
      cues: [2000, separate(4, 5), 40],
      caption: [
        'A *partition* is a network failure that splits the nodes into groups. Messages between the groups are lost.',
        ['The leader, n4, can now reach only n5.', role(4, 'leader', 1), reaches(4, [4, 5])],
        ['The other three nodes can reach each other, and they are a majority.', reaches(1, [1, 2, 3])],
      ],
    },
    {
      title: 'Two nodes cannot commit',
      cues: [60, write(1, 4), 120],
      caption: [
        [
          'n4 accepts x=1 from the client, but the entry reaches only two of five nodes.',
          holds([4, 5], 3, 1, 'x=1'),
        ],
        [
          'It is not committed, and the client keeps waiting.',
          commitIndex(all, 2),
          client('set x=1', 'waiting'),
        ],
      ],
    },
    {
      title: 'The majority elects a leader',
      cues: [traced('leaderElected'), 10],
      caption: [
        [
          'Without heartbeats, the timer of n2 has expired, and the three nodes have elected it for term 2.',
          role(2, 'leader', 2),
          votes(2, 2, [1, 2, 3]),
        ],
        [
          'n4 still acts as the leader of term 1. That is safe, because it cannot commit anything new.',
          role(4, 'leader', 1),
          commitIndex(4, 2),
        ],
      ],
    },
    {
      title: 'The old leader steps down',
      cues: [traced('steppedDown'), 6],
      caption: [
        [
          'n4 has not heard from a majority for some time, so it *steps down*: it becomes a follower.',
          happened(traced('steppedDown', 4)),
          role(4, 'follower', 1),
        ],
        'Safety does not depend on this. It stops the node from accepting commands that it cannot commit.',
      ],
    },
    {
      title: 'The majority commits',
      cues: [1250, write(2), 150],
      caption: [
        ['n2 has committed x=2, and its side has applied it.', role(2, 'leader', 2), value([1, 2, 3], 2)],
        [
          'The two sides have different entries at index 3. The one from term 2 is committed, so x=1 never will be.',
          holds([1, 2, 3], 3, 2, 'no-op'),
          holds([4, 5], 3, 1, 'x=1'),
          commitIndex([1, 2, 3], 4),
        ],
        [
          'Meanwhile, failed elections have raised the term of n4 and n5 to 3.',
          each([4, 5], ({ status }) => status?.term, 3),
          count(traced('leaderElected'), 0),
        ],
      ],
    },
    {
      title: 'The network is repaired',
      cues: [heal, traced('roleChanged', 2), 6],
      caption: [
        ['All nodes can reach each other again.', reaches(2, all)],
        [
          'n2 sees the higher term and has to step down, although it was working well.',
          role(2, 'follower', 3),
        ],
        'The next lesson shows how to avoid this interruption.',
      ],
    },
    {
      title: 'The uncommitted entry is replaced',
      cues: [recorded('responded'), 20],
      caption: [
        [
          'Only a node with every committed entry can win an election, and n2 has won again.',
          role(2, 'leader', 4),
        ],
        [
          'n4 and n5 have replaced x=1 with the leader’s entries, so all nodes have x=2.',
          each([4, 5], ({ truncatedFrom }) => truncatedFrom, 3),
          value(all, 2),
        ],
        ['The client is finally told that x=1 failed.', client('set x=1', 'failed')],
      ],
    },
  ],
}
