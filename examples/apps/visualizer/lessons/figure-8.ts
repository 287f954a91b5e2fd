import { faultFreeConfig } from '../../../../tools/sim/core/index.ts'
import {
  allOf,
  check,
  commitIndex,
  down,
  holds,
  inFlight,
  knownToStore,
  logEnds,
  refusals,
  role,
  value,
  violated,
  votes,
} from './checks.ts'
import {
  acknowledged,
  campaign,
  crash,
  type Cue,
  heal,
  recorded,
  restart,
  separate,
  traced,
  write,
} from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3, 4, 5]
const base = faultFreeConfig(8)

/** A restarted node has missed a term, so its first campaign fails. */
const comeback = (node: number): Cue[] => [restart(node), campaign(node), 100, campaign(node)]
/** The partition drops the entry that n1 is sending to n3. */
const n5Returns: Cue[] = [separate(1), crash(1), 50, heal, ...comeback(5)]

/**
 * The nodes and terms are those of the paper's figure. The indexes are one higher, because x=1
 * follows the no-op of term 2. n2 accepts the term 4 entry in (c), because a new leader's first append
 * carries its no-op, and n1 cannot learn that n2 stores x=1 without a response to an append.
 */
export const figure8: Lesson = {
  name: 'figure-8',
  title: 'The commit rule (figure 8)',
  summary:
    'An old entry can be on a majority and still be lost. Then switch off the rule that makes this safe.',
  section: '§5.4.2',
  config: {
    ...base,
    // Elections happen only on cue, and each append carries at most one entry.
    raft: { ...base.raft, electionTick: 200, checkQuorum: false, maxSizePerMsg: 0 },
    minDelayMs: 30,
    meanDelayMs: 1,
    syncMs: 3,
  },
  isAboutLogs: true,
  property: 'LeaderCompleteness',
  steps: [
    {
      // The second campaign skips to term 2, in which the figure begins.
      cues: [campaign(1), campaign(1), 400, separate(1, 2), write(1, 1), acknowledged(2, 3), 10],
      reveals: ['values', 'roles', 'terms', 'votes', 'logs', 'indexes', 'safety'],
      caption: [
        [
          'Part (a) of the paper’s figure 8: n1 leads term 2. Its entry x=1 reaches only n2, so it is not committed.',
          holds([1, 2], 3, 2, 'x=1'),
          role(1, 'leader', 2),
          commitIndex(all, 2),
        ],
      ],
    },
    {
      cues: [crash(1), 50, heal, campaign(5), traced('leaderElected', 5), separate(5), 60],
      caption: [
        [
          '(b) n1 crashes. n5 wins term 3 and puts a different entry at index 3, but cannot replicate it.',
          holds(5, 3, 3, 'no-op'),
          down(1),
          role(5, 'leader', 3),
          votes(5, 3, [3, 4, 5]),
        ],
      ],
    },
    {
      label: 'n1 leads again',
      cues: [crash(5), 50, separate(4, 5), ...comeback(1), traced('leaderElected', 1), 15],
      caption: [
        [
          '(c) n5 crashes. n1 returns, wins term 4, appends its no-op and resumes replication.',
          holds(1, 4, 4, 'no-op'),
          down(5),
          role(1, 'leader', 4),
          inFlight('MsgApp', 1, [2, 3]),
        ],
      ],
    },
    {
      cues: [acknowledged(3, 3), 11],
      caption: [
        [
          'n1 now knows that a majority stores x=1. Yet it does not commit the entry. Why not?',
          holds([1, 2, 3], 3, 2, 'x=1'),
          knownToStore(1, 3, [1, 2, 3]),
          commitIndex(all, 2),
        ],
      ],
    },
    {
      label: 'on a majority',
      cues: [1],
      caption: [
        ['n5 could still be elected: its log ends in term 3,', logEnds(5, 3, 3)],
        ['which is more up to date than those of n3 and n4.', allOf([logEnds(3, 3, 2), logEnds(4, 2, 2)])],
      ],
    },
    {
      cues: [...n5Returns, traced('leaderElected', 5)],
      caption: [
        [
          '(d) That is what happens: n1 crashes, and n5 wins term 5 with the votes of n3 and n4.',
          holds(5, 3, 3, 'no-op'),
          down(1),
          role(5, 'leader', 5),
          votes(5, 5, [3, 4, 5]),
        ],
      ],
    },
    {
      cues: [restart(1), 600],
      caption: [
        [
          'n5 overwrites x=1 everywhere. It was on a majority, and it is gone. Fortunately, no node had applied it.',
          holds(all, 3, 3, 'no-op'),
          check(({ view }) => view.state, null),
        ],
      ],
    },
    {
      rewindTo: 'on a majority',
      caption: [
        'Hence the rule: a leader counts copies only for entries of its own term.',
        [
          'Back in (c), that is index 4.',
          holds([1, 2], 4, 4, 'no-op'),
          role(1, 'leader', 4),
          commitIndex(all, 2),
        ],
      ],
    },
    {
      cues: [traced('committed', 1), 5],
      caption: [
        [
          '(e) This time the term 4 entry reaches a majority, so n1 commits it,',
          holds([1, 2, 3], 4, 4, 'no-op'),
          commitIndex(1, 4),
        ],
        ['and with it x=1.', holds([1, 2, 3], 3, 2, 'x=1'), value(1, 1)],
      ],
    },
    {
      cues: [60, ...n5Returns, 100],
      caption: [
        [
          'n5 can no longer win: a majority’s logs end in term 4.',
          logEnds([1, 2, 3], 4, 4),
          refusals(5, 5, [2, 3], 'stale-log'),
          role(5, 'candidate', 5),
        ],
        'Now switch off the rule, and see what it prevents.',
      ],
    },
    {
      rewindTo: 'n1 leads again',
      disables: 'current-term',
      cues: [acknowledged(3, 3), 12],
      caption: [
        [
          'Back in (c), n1 now counts three copies of x=1, commits it and applies it.',
          holds([1, 2, 3], 3, 2, 'x=1'),
          commitIndex(1, 3),
          value(1, 1),
        ],
      ],
    },
    {
      cues: [...n5Returns, recorded('failed')],
      caption: [
        [
          'As in (d), n5 wins with a different entry at index 3.',
          holds(5, 3, 3, 'no-op'),
          role(5, 'leader', 5),
        ],
        [
          'It is about to overwrite a committed entry.',
          allOf([violated('LeaderCompleteness'), commitIndex(1, 3)]),
        ],
      ],
    },
  ],
}
