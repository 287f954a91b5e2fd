import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import {
  carries,
  client,
  commitIndex,
  down,
  holds,
  inFlight,
  knownToStore,
  members,
  role,
  value,
  votes,
} from './checks.ts'
import { crash, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3, 4, 5]

export const introduction: Lesson = {
  name: 'introduction',
  title: 'Introduction to Raft',
  summary: 'Why servers need consensus, and how a leader, a log and a majority provide it.',
  section: '§2, §5.1',
  config: faultFreeConfig(7),
  steps: [
    {
      title: 'Why consensus?',
      cues: [1200, write(1), 400],
      caption: [
        'A service on one computer stops when that computer fails.',
        ['This one runs on a *cluster* of five computers, called *nodes*.', members(all), down([])],
        ['Each has a copy of the data, x=1, shown below it.', value(all, 1)],
        'Keeping the copies in agreement despite failures is called *consensus*. Raft is an algorithm for it.',
      ],
    },
    {
      title: 'One node leads',
      cues: [write(2), 1],
      caption: [
        ['The nodes have elected n4 as their *leader*.', role(4, 'leader', 1)],
        ['The others are *followers*.', role([1, 2, 3, 5], 'follower', 1)],
        'A *client* is a program that uses the service. It changes the data by sending a *command* to the leader.',
        ['The client has just sent x=2.', holds(4, 4, 1, 'x=2'), client('set x=2', 'waiting')],
      ],
    },
    {
      title: 'The log is replicated',
      cues: [16],
      caption: [
        'Each row of the table is one node’s *log*: a list of *entries*, each at a numbered position called its *index*.',
        ['Indexes 1 and 2 are Raft’s own records.', holds(all, 2, 1, 'no-op')],
        ['The leader has put x=2 at index 4, after x=1.', holds(4, 4, 1, 'x=2'), holds(all, 3, 1, 'x=1')],
        [
          'Now it *replicates* the entry: it sends a copy to every follower.',
          inFlight('MsgApp', 4, [1, 2, 3, 5], carries(4)),
        ],
      ],
    },
    {
      title: 'A majority commits the entry',
      cues: [traced('committed', 4)],
      caption: [
        ['A *majority* is more than half of the nodes: here, any three of the five.', members(all)],
        ['The leader has heard that a majority stores x=2, counting itself.', knownToStore(4, 4, [3, 4, 5])],
        ['The entry is now *committed* (solid): no later leader can replace it.', commitIndex(4, 4)],
        [
          'The client gets its answer. Until the followers learn of the commit, their data is *stale* (out of date).',
          client('set x=2', 'OK'),
          commitIndex([1, 2, 3, 5], 3),
          value([1, 2, 3, 5], 1),
        ],
      ],
    },
    {
      title: 'Every node applies the entry',
      cues: [150],
      caption: [
        'A node’s copy of the data is its *state machine*. The node *applies* committed entries to it, which means running their commands in log order.',
        [
          'The same commands in the same order give the same result, so every node now has x=2.',
          holds(all, 4, 1, 'x=2'),
          value(all, 2),
        ],
      ],
    },
    {
      title: 'Two nodes crash',
      cues: [crash(4), crash(1), 200],
      caption: [
        ['n1 and the leader, n4, have crashed.', down([1, 4])],
        [
          'The data is safe on the other three nodes, but they cannot commit new commands until they have elected a new leader.',
          value([2, 3, 5], 2),
          role([2, 3, 5], 'follower', 1),
        ],
      ],
    },
    {
      title: 'A new term begins',
      cues: [traced('leaderElected'), 200],
      caption: [
        'Raft divides time into numbered *terms*. Each begins with an election and has at most one leader.',
        ['n5 has won term 2 with the votes of a majority.', role(5, 'leader', 2), votes(5, 2, [2, 3, 5])],
        'Every entry is labeled with the term in which it was created.',
      ],
    },
    {
      title: 'The service continues',
      cues: [write(3), 250],
      caption: [
        [
          'Three nodes are still a majority, so x=3 has been committed and applied.',
          down([1, 4]),
          value([2, 3, 5], 3),
          client('set x=3', 'OK'),
        ],
        'If one more failed, the cluster would stop committing rather than risk disagreement. The lessons show how each part works.',
      ],
    },
  ],
}
