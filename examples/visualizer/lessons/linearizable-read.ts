import type { MsgHeartbeat } from 'quorate'
import { faultFreeConfig } from '../../../tools/core-sim/index.ts'
import { client, commitIndex, each, happened, inFlight, logEnds, reaches, role, value } from './checks.ts'
import { heal, lost, read, received, recorded, separate, traced, write } from './cues.ts'
import type { Lesson } from './lesson.ts'

const all = [1, 2, 3]
const base = faultFreeConfig(5)
const isForRead = ({ context }: MsgHeartbeat): boolean => context !== null

export const linearizableRead: Lesson = {
  name: 'linearizable-read',
  title: 'Reading the latest value',
  summary: 'A leader may have been replaced without knowing it, so it checks before it answers a read.',
  section: '§8, thesis §6.4',
  // Without the quorum check, the isolated leader does not step down before the lesson has shown its read.
  config: { ...base, voters: 3, raft: { ...base.raft, checkQuorum: false } },
  steps: [
    {
      title: 'A read must not return an old value',
      cues: [2000, write(1), 300],
      caption: [
        ['The client has written x=1.', client('set x=1', 'OK'), value(all, 1)],
        'A read is *linearizable* if it reflects every write that completed before the read began. To the client, the cluster then behaves like a single computer.',
      ],
    },
    {
      title: 'The leader checks that it still leads',
      cues: [read(2), 15],
      caption: [
        ['The client asks the leader, n2, for x.', role(2, 'leader', 1), client('read x', 'waiting')],
        [
          'n2 notes its commit index, 3, and sends a round of heartbeats (diamonds).',
          commitIndex(2, 3),
          inFlight('MsgHeartbeat', 2, [1, 3], isForRead),
        ],
        ['The read adds nothing to the log.', logEnds(all, 3, 1)],
      ],
    },
    {
      title: 'The read completes',
      cues: [recorded('responded'), 2],
      caption: [
        [
          'A follower has responded. With n2, that is a majority, so no newer leader had been elected when the read arrived.',
          happened(received('MsgHeartbeatResp', 2)),
        ],
        [
          'n2 has applied index 3, so it returns x=1.',
          each(2, ({ applied }) => applied, 3),
          client('read x', 'x=1'),
        ],
      ],
    },
    {
      title: 'The leader is replaced',
      cues: [100, separate(2), traced('leaderElected'), 100, write(2), 200],
      caption: [
        ['A partition cuts off n2.', reaches(2, 2)],
        [
          'The others have elected n1 and committed x=2.',
          role(1, 'leader', 2),
          value([1, 3], 2),
          client('set x=2', 'OK'),
        ],
        [
          'n2 has not noticed: it still acts as the leader, and it still has x=1.',
          role(2, 'leader', 1),
          value(2, 1),
        ],
        '(In this lesson, a leader does not step down when it is cut off.)',
      ],
    },
    {
      title: 'The old leader cannot answer',
      cues: [read(2), 200],
      caption: [
        [
          'The client asks n2 for x. Answering x=1 would be wrong, because x=2 has been written.',
          value(2, 1),
          value([1, 3], 2),
        ],
        [
          'The heartbeats of n2 are lost, so it cannot confirm that it leads, and the read waits.',
          happened(lost('MsgHeartbeat', 2)),
          role(2, 'leader', 1),
          client('read x', 'waiting'),
        ],
      ],
    },
    {
      title: 'The read fails',
      cues: [heal, recorded('responded'), 2],
      caption: [
        [
          'The network is repaired. n2 learns of term 2 and becomes a follower.',
          reaches(2, all),
          role(2, 'follower', 2),
        ],
        ['The client gets an error instead of an old value.', client('read x', 'failed')],
      ],
    },
    {
      title: 'The client tries again',
      cues: [read(1), recorded('responded'), 2],
      caption: [
        [
          'The client asks the new leader, n1, which checks with a majority and returns x=2.',
          role(1, 'leader', 2),
          happened(received('MsgHeartbeatResp', 1)),
          client('read x', 'x=2'),
        ],
      ],
    },
  ],
}
