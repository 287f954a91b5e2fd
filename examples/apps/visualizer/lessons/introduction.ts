import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import {
  allOf,
  carries,
  client,
  commitIndex,
  down,
  highlight,
  holds,
  inFlight,
  knownToStore,
  members,
  role,
  value,
} from './checks.ts'
import { crash, restart, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3]
const base = faultFreeConfig(5)

export const introduction: Lesson = {
  name: 'introduction',
  title: 'What is Raft?',
  summary: 'From one server to a cluster that survives a crash.',
  section: '§2, §5.1',
  config: { ...base, voters: 1 },
  steps: [
    {
      cues: [1500, write(1), 200],
      reveals: ['values'],
      caption: [['This *node* is a server that stores one value, x.', allOf([members([1]), value(1, 1)])]],
    },
    {
      cues: [write(2), 120],
      reveals: ['client'],
      caption: [
        [
          'A *client* changes the value by sending the node a *command*.',
          client('set x=2', 'OK'),
          value(1, 2),
        ],
      ],
    },
    {
      cues: [crash(1), 20],
      caption: [['If the only node crashes, the whole service is down.', down(1)]],
    },
    {
      config: { ...base, voters: 3 },
      cues: [2000, write(2), 300],
      caption: [
        ['So we run a *cluster* of three nodes, each with a copy.', value(all, 2)],
        'Keeping the copies in agreement is called *consensus*.',
      ],
    },
    {
      reveals: ['roles'],
      caption: [
        ['In Raft, the nodes elect one *leader*.', role(2, 'leader', 1)],
        ['The others are its *followers*.', highlight([], role([1, 3], 'follower', 1))],
      ],
    },
    {
      cues: [write(3), 20],
      caption: [
        ['The client sends every command to the leader.', client('set x=3', 'waiting'), role(2, 'leader', 1)],
      ],
    },
    {
      cues: [6],
      reveals: ['logs'],
      caption: [
        ['The leader adds the command to its *log* as a new *entry*.', holds(2, 4, 1, 'x=3')],
        ['Its value has not changed yet.', value(2, 2)],
      ],
    },
    {
      cues: [12],
      caption: [
        [
          'It *replicates* the entry: it sends a copy to each follower.',
          inFlight('MsgApp', 2, [1, 3], carries(4)),
        ],
      ],
    },
    {
      cues: [traced('committed', 2), 1],
      caption: [
        [
          'Once a *majority*, two of the three nodes, has stored the entry, it is *committed* and cannot be lost.',
          knownToStore(2, 4, [1, 2]),
          commitIndex(2, 4),
        ],
      ],
    },
    {
      cues: [120],
      caption: [
        ['Every node runs the committed commands in log order, so all reach the same value.', value(all, 3)],
        ['The client has its answer.', client('set x=3', 'OK')],
      ],
    },
    {
      cues: [crash(2), 100],
      caption: [
        ['Now the leader crashes.', down(2)],
        ['The data is safe on the other two nodes.', value([1, 3], 3)],
      ],
    },
    {
      cues: [traced('leaderElected'), 100, write(4), 200],
      caption: [
        [
          'Two nodes are still a majority. They elect a new leader, and the service continues.',
          value([1, 3], 4),
          client('set x=4', 'OK'),
        ],
      ],
    },
    {
      cues: [restart(2), 400],
      reveals: ['controls'],
      caption: [
        ['The crashed node has returned and caught up.', value(2, 4), down([])],
        'Your turn: submit a command below, and watch it spread.',
      ],
    },
  ],
}
