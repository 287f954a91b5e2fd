import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import {
  carries,
  client,
  commitIndex,
  durable,
  each,
  highlight,
  holds,
  inFlight,
  knownToStore,
  logEnds,
  subjectsOf,
  value,
} from './checks.ts'
import { recorded, sent, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3]

export const replication: Lesson = {
  name: 'replication',
  title: 'Log replication',
  summary: 'Follow one command from the client through the logs and back.',
  section: '§5.3',
  config: { ...faultFreeConfig(5), voters: 3 },
  steps: [
    {
      cues: [2175],
      reveals: ['values', 'roles', 'terms', 'logs', 'indexes'],
      caption: [
        [
          'Each entry has a position, called its *index*, and records the term in which a leader created it.',
          logEnds(all, 2, 1),
        ],
      ],
    },
    {
      reveals: ['client'],
      caption: [
        [
          'Index 1 lists the nodes.',
          highlight(
            subjectsOf('entry', all, 1),
            each(all, ({ status }) => status?.confIndex, 1),
          ),
        ],
        [
          'Index 2 is a *no-op*, an entry without a command, which every new leader adds.',
          holds(all, 2, 1, 'no-op'),
        ],
      ],
    },
    {
      cues: [write(5), traced('entriesAppended')],
      reveals: ['disks'],
      caption: [
        [
          'The client sends x=5, and the leader *appends* it. The entry is not committed (dashed) and not on disk yet (hatched).',
          holds(2, 3, 1, 'x=5'),
          commitIndex(2, 2),
          durable(2, 2),
        ],
      ],
    },
    {
      cues: [15],
      caption: [
        [
          'The leader saves the entry to its disk and sends it to both followers.',
          inFlight('MsgApp', 2, [1, 3], carries(3)),
          durable(2, 3),
        ],
      ],
    },
    {
      cues: [sent('MsgAppResp'), 12],
      caption: [
        ['n1 has saved the entry', durable(1, 3)],
        [
          'and *acknowledges* it. Until that message arrives, the leader cannot count this copy.',
          inFlight('MsgAppResp', 1, 2, ({ reject }) => !reject),
          knownToStore(2, 3, 2),
          commitIndex(2, 2),
        ],
      ],
    },
    {
      cues: [recorded('responded')],
      caption: [
        [
          'Two of three nodes are a majority, so the leader commits the entry without waiting for n3.',
          commitIndex(2, 3),
          knownToStore(2, 3, [1, 2]),
        ],
      ],
    },
    {
      cues: [4],
      caption: [
        ['It *applies* the command to its copy of the data, called the *state machine*,', value(2, 5)],
        ['and answers the client.', client('set x=5', 'OK')],
      ],
    },
    {
      cues: [11],
      caption: [
        'The vertical line marks the *commit index*, the last entry known to be committed.',
        [
          'The leader sends it to the followers.',
          inFlight('MsgApp', 2, [1, 3], ({ commit }) => commit === 3),
          commitIndex([1, 3], 2),
        ],
      ],
    },
    {
      cues: [100],
      caption: [
        [
          'The followers apply the entry too. All three state machines now have x=5.',
          value(all, 5),
          commitIndex(all, 3),
        ],
      ],
    },
  ],
}
