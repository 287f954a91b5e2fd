import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import {
  carries,
  check,
  client,
  commitIndex,
  count,
  down,
  each,
  holds,
  inFlight,
  knownToStore,
  logEnds,
  reaches,
  refusals,
  role,
  value,
  votes,
} from './checks.ts'
import { acknowledged, campaign, crash, heal, restart, separate, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3, 4, 5]
const base = faultFreeConfig(8)
const branchPoint = '(c) On a majority, but not committed'

/**
 * The nodes and terms are those of the paper's figure. The indexes are one higher, because x=1
 * follows the no-op of term 2. n2 accepts the term 4 entry in (c), because a new leader's first append
 * carries its no-op, and n1 cannot learn that n2 stores x=1 without a response to an append.
 */
export const figure8: Lesson = {
  name: 'figure-8',
  title: 'The commit rule of figure 8',
  summary: 'An entry from an earlier term can be stored on a majority and still be lost.',
  section: '§5.4.1, §5.4.2',
  config: {
    ...base,
    // Elections happen only on cue, and each append carries at most one entry.
    raft: { ...base.raft, electionTick: 200, checkQuorum: false, maxSizePerMsg: 0 },
    minDelayMs: 30,
    meanDelayMs: 1,
    syncMs: 3,
  },
  steps: [
    {
      title: '(a) An entry reaches two nodes',
      // The second campaign skips to term 2, in which the figure begins.
      cues: [campaign(1), campaign(1), 400, separate(1, 2), write(1, 1), acknowledged(2, 3), 10],
      caption: [
        'This lesson replays figure 8 of the Raft paper, parts (a) to (e).',
        ['n1 is the leader of term 2.', role(1, 'leader', 2)],
        [
          'It has appended x=1 at index 3 (index 2 in the paper), but can reach only n2.',
          holds([1, 2], 3, 2, 'x=1'),
          reaches(1, [1, 2]),
        ],
        ['Two of five is not a majority, so x=1 is not committed.', commitIndex(all, 2)],
      ],
    },
    {
      title: '(b) n5 creates a different entry',
      cues: [crash(1), 50, heal, campaign(5), traced('leaderElected', 5), separate(5), 60],
      caption: [
        [
          'n1 crashes, so the client does not know whether x=1 succeeded.',
          down(1),
          client('set x=1', 'unknown'),
        ],
        [
          'n5 wins term 3 with votes from n3, n4 and itself. n2 refuses, because its log is longer.',
          role(5, 'leader', 3),
          votes(5, 3, [3, 4, 5]),
          refusals(5, 3, 2, 'stale-log'),
          logEnds(2, 3, 2),
        ],
        [
          'n5 appends its no-op at index 3, but is cut off before it can replicate it.',
          holds(5, 3, 3, 'no-op'),
          reaches(5, 5),
        ],
        ['Index 3 now has two different entries.', holds([1, 2], 3, 2, 'x=1')],
      ],
    },
    {
      title: '(c) n1 leads again',
      cues: [
        crash(5),
        50,
        separate(4, 5),
        restart(1),
        campaign(1),
        100,
        campaign(1),
        traced('leaderElected', 1),
        15,
      ],
      caption: [
        ['n5 crashes, and n4 is cut off.', down(5), reaches(1, [1, 2, 3])],
        [
          'n1 restarts and wins term 4 with votes from n2, n3 and itself.',
          role(1, 'leader', 4),
          votes(1, 4, [1, 2, 3]),
        ],
        [
          'It appends its no-op at index 4 and resumes replication. Its log still has x=1, from term 2.',
          holds(1, 4, 4, 'no-op'),
          holds([1, 2], 3, 2, 'x=1'),
          inFlight('MsgApp', 1, [2, 3]),
        ],
      ],
    },
    {
      title: branchPoint,
      cues: [acknowledged(3, 3), 12],
      showsProgress: true,
      caption: [
        [
          'n2 and n3 have acknowledged x=1, so n1 knows that a majority stores it.',
          holds([1, 2, 3], 3, 2, 'x=1'),
          knownToStore(1, 3, [1, 2, 3]),
        ],
        ['Yet its commit index stays at 2.', role(1, 'leader', 4), commitIndex(all, 2), value(1, null)],
        'A leader commits by counting copies only if the entry is from its own term.',
        ['The term 4 entry is on just two nodes (one in the paper).', holds([1, 2], 4, 4, 'no-op')],
        'Two endings are possible.',
      ],
    },
    {
      title: '(d) n1 crashes and n5 wins',
      cues: [
        separate(1),
        crash(1),
        50,
        heal,
        restart(5),
        campaign(5),
        100,
        campaign(5),
        traced('leaderElected', 5),
        10,
      ],
      caption: [
        ['First ending: n1 crashes before its term 4 entry reaches n3.', down(1), logEnds(3, 3, 2)],
        'In an election, logs are compared by the term of the last entry, and only then by length.',
        [
          'The log of n5 ended in term 3, which beats term 2 on n3 and n4, so they elect it for term 5.',
          holds(5, 3, 3, 'no-op'),
          logEnds(4, 2, 2),
          votes(5, 5, [3, 4, 5]),
          role(5, 'leader', 5),
        ],
        [
          'n2 refuses, because it has the term 4 entry (in the paper it does not, and votes too).',
          logEnds(2, 4, 4),
          refusals(5, 5, 2, 'stale-log'),
        ],
      ],
    },
    {
      title: '(d) The entry is overwritten',
      cues: [restart(1), 600],
      caption: [
        'A leader makes every follower’s log match its own.',
        [
          'n5 has replaced x=1 with its term 3 entry on n2, n3 and the restarted n1.',
          holds(all, 3, 3, 'no-op'),
          each([1, 2, 3], ({ truncatedFrom }) => truncatedFrom, 3),
          down([]),
        ],
        [
          'x=1 was on a majority, and it is gone. That is safe only because it was never committed: no node applied it, and the client was not told that it succeeded.',
          value(all, null),
          check(({ view }) => view.state, null),
          client('set x=1', 'unknown'),
        ],
      ],
    },
    {
      title: 'Back to (c)',
      rewindTo: branchPoint,
      cues: [],
      showsProgress: true,
      caption: [
        [
          'The run has been rewound to (c): x=1 is on a majority, but not committed.',
          holds([1, 2, 3], 3, 2, 'x=1'),
          commitIndex(all, 2),
        ],
        ['n1 is sending its term 4 entry to n3.', role(1, 'leader', 4), inFlight('MsgApp', 1, 3, carries(4))],
        'In the second ending, this message arrives.',
      ],
    },
    {
      title: '(e) An entry from term 4 commits',
      cues: [traced('committed', 1), 5],
      showsProgress: true,
      caption: [
        [
          'n3 has acknowledged index 4. An entry from n1’s own term is now on a majority, so n1 commits it.',
          holds([1, 2, 3], 4, 4, 'no-op'),
          knownToStore(1, 4, [1, 2, 3]),
          role(1, 'leader', 4),
        ],
        [
          'That also commits every entry before it: the commit index jumps from 2 to 4, and n1 applies x=1.',
          count(traced('committed', 1), 1),
          commitIndex(1, 4),
          value(1, 1),
        ],
      ],
    },
    {
      title: '(e) n5 can no longer win',
      cues: [60, crash(1), 50, heal, restart(5), campaign(5), 100, campaign(5), 100],
      caption: [
        ['As before, n1 crashes, and n5 restarts and asks for votes.', down(1), role(5, 'candidate', 5)],
        [
          'This time both n2 and n3 refuse, because their logs end in term 4 and that of n5 in term 3.',
          refusals(5, 5, [2, 3], 'stale-log'),
          logEnds([2, 3], 4, 4),
          logEnds(5, 3, 3),
        ],
        ['n5 has only two votes.', votes(5, 5, [4, 5])],
        [
          'Every majority includes a node with the term 4 entry, so every future leader will have x=1.',
          holds([1, 2, 3], 4, 4, 'no-op'),
          holds([1, 2, 3], 3, 2, 'x=1'),
        ],
      ],
    },
  ],
}
