import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import {
  carries,
  client,
  commitIndex,
  durable,
  holds,
  inFlight,
  knownToStore,
  members,
  role,
  value,
} from './checks.ts'
import { recorded, sent, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3]

export const replication: Lesson = {
  name: 'replication',
  title: 'How a command is replicated',
  summary: 'Follow one command from the client through the logs to the state machines.',
  section: '§5.3',
  config: { ...faultFreeConfig(5), voters: 3 },
  steps: [
    {
      title: 'The leader appends an entry',
      cues: [2200, write(5), 1],
      caption: [
        [
          'The client has sent x=5 to n2, the leader of this three-node cluster.',
          role(2, 'leader', 1),
          members(all),
        ],
        ['n2 *appends* the command: it adds an entry to the end of its log.', holds(2, 3, 1, 'x=5')],
        [
          'The entry is not committed (dashed), and it is not on disk yet (hatched).',
          commitIndex(2, 2),
          durable(2, 2),
        ],
      ],
    },
    {
      title: 'The leader sends the entry',
      cues: [15],
      caption: [
        [
          'n2 has saved the entry, and an *append message* (disc) is carrying it to each follower.',
          durable(2, 3),
          inFlight('MsgApp', 2, [1, 3], carries(3)),
        ],
        [
          'The message also identifies the preceding entry: index 2, term 1.',
          inFlight(
            'MsgApp',
            2,
            [1, 3],
            ({ prevLogIndex, prevLogTerm }) => prevLogIndex === 2 && prevLogTerm === 1,
          ),
        ],
        'A follower that lacks that entry rejects the message, and the leader tries again from an earlier index.',
      ],
    },
    {
      title: 'A follower acknowledges',
      cues: [sent('MsgAppResp'), 12],
      showsProgress: true,
      caption: [
        [
          'n1 has saved the entry to disk and *acknowledges* it: it tells the leader that it has the entry.',
          durable(1, 3),
          inFlight('MsgAppResp', 1, 2, ({ reject }) => !reject),
        ],
        [
          'Two nodes store the entry, but the leader does not know that yet.',
          holds([1, 2], 3, 1, 'x=5'),
          knownToStore(2, 3, 2),
          commitIndex(2, 2),
        ],
      ],
    },
    {
      title: 'The leader commits and responds',
      cues: [recorded('responded')],
      showsProgress: true,
      caption: [
        [
          'The acknowledgement has arrived. Two of three nodes are a majority, so n2 commits the entry without waiting for n3.',
          knownToStore(2, 3, [1, 2]),
          holds([1, 2], 3, 1, 'x=5'),
          commitIndex(2, 3),
        ],
        [
          'It applies x=5 and tells the client that the command succeeded.',
          value(2, 5),
          client('set x=5', 'OK'),
        ],
      ],
    },
    {
      title: 'The leader announces the commit',
      cues: [12],
      caption: [
        'A node’s *commit index* is the last index that it knows to be committed. A vertical line marks it in each log.',
        ['It is 3 on the leader, but still 2 on the followers.', commitIndex(2, 3), commitIndex([1, 3], 2)],
        [
          'The leader is sending them the new commit index.',
          inFlight('MsgApp', 2, [1, 3], ({ commit }) => commit === 3),
        ],
      ],
    },
    {
      title: 'The followers apply the entry',
      cues: [100],
      caption: [
        ['The followers have learned that index 3 is committed, and have applied it.', commitIndex(all, 3)],
        ['All three state machines now have x=5.', value(all, 5)],
      ],
    },
  ],
}
