import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import {
  allOf,
  type Check,
  commitIndex,
  highlight,
  holds,
  inFlight,
  logEnds,
  role,
  subjectsOf,
  terms,
} from './checks.ts'
import { campaign, crash, type Cue, heal, restart, separate, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const followers = [2, 3, 4, 5, 6, 7]
const base = faultFreeConfig(7)
const rejections = allOf([2, 3, 6, 7].map((id) => inFlight('MsgAppResp', id, 1, ({ reject }) => reject)))

/** The leader is sending the node the entries after this index. */
function resends(node: number, index: number): Check {
  const message = inFlight('MsgApp', 1, node, ({ prevLogIndex }) => prevLogIndex === index)
  return highlight([...message.subjects, ...subjectsOf('entry', node, index)], message)
}

const elect = (node: number): Cue[] => [campaign(node), traced('leaderElected', node)]
const writes = (node: number, ...values: number[]): Cue[] => [...values.map((x) => write(x, node)), 200]
/** The leader appends entries that reach no other node, and crashes. */
const strand = (node: number, ...values: number[]): Cue[] => [
  separate(node),
  ...writes(node, ...values),
  crash(node),
  50,
  heal,
]

/**
 * Seven terms of crashes that produce the logs of figure 7. n1 is its leader, and n2 to n7 are (a) to (f).
 */
const history: Cue[] = [
  [...elect(1), ...writes(1, 1), 100],
  [...elect(7), ...strand(7, 2, 3)],
  [restart(7), ...elect(7), ...strand(7, 4, 5, 6, 7)],
  [...elect(6), 200, crash(3), ...writes(6, 8), ...strand(6, 9, 10)],
  [...elect(1), ...writes(1, 11), 100],
  [...elect(4), ...writes(4, 12), 100, crash(2), ...writes(4, 13), ...strand(4, 14)],
  [...[2, 3, 4, 6, 7].map((node) => restart(node)), ...elect(5), ...strand(5, 15), restart(5)],
].flat()

export const logRepair: Lesson = {
  name: 'log-repair',
  title: 'Log repair (figure 7)',
  summary: 'After many crashes, a new leader makes six different logs match its own.',
  section: '§5.3',
  config: {
    ...base,
    voters: 7,
    // Elections happen only on cue, and all messages take about equally long.
    raft: { ...base.raft, electionTick: 200, checkQuorum: false },
    minDelayMs: 30,
    meanDelayMs: 1,
    syncMs: 1,
  },
  isAboutLogs: true,
  steps: [
    {
      cues: [...history, ...elect(1)],
      reveals: ['roles', 'terms', 'logs', 'indexes'],
      caption: [
        [
          'After many crashes, the logs are those of the Raft paper’s figure 7. n1 has just won term 8.',
          role(1, 'leader', 8),
          terms(1, 2, [1, 1, 4, 4, 5, 5, 6, 6, 6, 8]),
        ],
      ],
    },
    {
      cues: [1],
      caption: [
        ['n2', terms(2, 4, [4, 4, 5, 5, 6, 6])],
        ['and n3 were down for a while, so their logs end early.', terms(3, 4, [4])],
      ],
    },
    {
      cues: [1],
      caption: [
        ['n4', terms(4, 11, [6])],
        [
          'and n5 have extra entries. Each was a leader, and crashed before it could replicate them.',
          terms(5, 11, [7, 7]),
        ],
      ],
    },
    {
      cues: [1],
      caption: [
        ['n6', terms(6, 6, [4, 4])],
        [
          'and n7 have both problems: they lack entries, and hold others that were never committed.',
          terms(7, 4, [2, 2, 2, 3, 3, 3, 3, 3]),
        ],
      ],
    },
    {
      cues: [14],
      caption: [
        [
          'The leader sends its no-op.',
          inFlight(
            'MsgApp',
            1,
            followers,
            ({ prevLogIndex, prevLogTerm }) => prevLogIndex === 10 && prevLogTerm === 6,
          ),
        ],
        ['The message also names the entry before it: index 10, term 6.', holds([1, 4, 5], 10, 6, 'x=13')],
      ],
    },
    {
      cues: [30],
      caption: [
        [
          'n4 and n5 have that entry, so everything before it matches too. They replace what follows with the leader’s entry.',
          holds([1, 4, 5], 11, 8, 'no-op'),
          logEnds([4, 5], 11, 8),
        ],
      ],
    },
    {
      cues: [3],
      caption: [
        [
          'The other four lack that entry, so they reject the message, with a hint of where their logs might match.',
          rejections,
        ],
      ],
    },
    {
      cues: [30],
      caption: [
        'The leader steps back to the last entry that each log shares with its own,',
        [
          'and sends everything after it.',
          allOf([resends(2, 9), resends(3, 4), resends(6, 5), resends(7, 3)]),
        ],
      ],
    },
    {
      cues: [150],
      caption: [
        [
          'All logs now match.',
          terms(7, 4, [4, 4, 5, 5, 6, 6, 6, 8]),
          logEnds(followers, 11, 8),
          commitIndex(followers, 11),
        ],
        'Only uncommitted entries were discarded, and the leader’s own log never lost one.',
      ],
    },
  ],
}
